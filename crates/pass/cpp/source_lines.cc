// Recognises the constants that are line numbers of the source, such as those of assertions.
//
// They change whenever a line is added above them, so hashes of functions leave them out. Each rule needs the name of a
// source file beside the number. A line number that no rule recognises only makes a function count as changed.
#include "llvm/ADT/SetVector.h"
#include "llvm/IR/Constants.h"
#include "llvm/IR/DebugInfoMetadata.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/IR/Module.h"
#include "llvm/Support/Endian.h"
#include "llvm/Support/Path.h"
#include <optional>

using namespace llvm;

namespace {
// The bytes of the constant string that a pointer leads to.
StringRef stringAt(const Value *Pointer) {
  auto *Global = dyn_cast<GlobalVariable>(Pointer);
  if (!Global || !Global->isConstant() || !Global->hasInitializer())
    return {};
  auto *Data = dyn_cast<ConstantDataArray>(Global->getInitializer());
  return Data && Data->isString() ? Data->getAsString() : StringRef();
}

// Whether the value is what `__FILE__` gives at this location.
bool namesFileOf(const Value *Pointer, const DILocation *Location) {
  StringRef Text = stringAt(Pointer), Name = sys::path::filename(Location->getFilename());
  return Text.consume_back(StringRef("\0", 1)) && !Name.empty() && sys::path::filename(Text) == Name;
}

// Whether the instruction stores the field after a file name, as for a structure of file and line.
bool followsStoreOfFile(const Instruction &I, const DILocation *Location) {
  const Instruction *Before = I.getPrevNode();
  if (isa_and_present<GetElementPtrInst>(Before))
    Before = Before->getPrevNode();
  auto *Store = dyn_cast_if_present<StoreInst>(Before);
  return isa<StoreInst>(I) && Store && namesFileOf(Store->getValueOperand(), Location);
}

// Finds `__LINE__` among the operands of one function.
class LineOperands {
  // The strings of a static initialiser. Test frameworks register their tests there, with file and line kept apart.
  SmallSetVector<const Value *, 8> Strings;
  DenseMap<const DIFile *, bool> IsNamed;

  bool isNamed(const DILocation *Location) {
    auto [Entry, IsNew] = IsNamed.try_emplace(Location->getFile(), false);
    if (IsNew)
      Entry->second = any_of(Strings, [&](const Value *String) { return namesFileOf(String, Location); });
    return Entry->second;
  }

public:
  explicit LineOperands(const Function &F) {
    if (!F.getName().starts_with("_GLOBAL__sub_I_") && !F.getName().starts_with("__cxx_global_var_init"))
      return;
    for (const Instruction &I : instructions(F))
      for (const Value *Operand : I.operands())
        if (!stringAt(Operand).empty())
          Strings.insert(Operand);
  }

  // If the operand is a line number, its distance from the line of its instruction. A macro call may span several lines.
  std::optional<uint64_t> distance(const Instruction &I, unsigned Operand) {
    constexpr uint64_t MaxMacroLines = 256;
    auto *Number = dyn_cast<ConstantInt>(I.getOperand(Operand));
    if (!Number || !(isa<CallBase>(I) || isa<StoreInst>(I)) || Number->getBitWidth() < 32)
      return std::nullopt;
    for (const DILocation *At = I.getDebugLoc().get(); At; At = At->getInlinedAt()) {
      uint64_t Distance = Number->getLimitedValue() - At->getLine();
      if (At->getLine() == 0 || Distance >= MaxMacroLines)
        continue;
      if (isa<CallBase>(I) && Operand > 0 && namesFileOf(I.getOperand(Operand - 1), At))
        return Distance;
      // Sizes have 64 bits, and often equal the line by coincidence.
      if (Distance == 0 && (followsStoreOfFile(I, At) || (Number->getBitWidth() == 32 && isNamed(At))))
        return Distance;
    }
    return std::nullopt;
  }
};

// Finds the lines and columns in the constants of a Rust module.
class RustPositions {
  // The descriptions of the tests that the harness is given.
  SmallPtrSet<const Value *, 8> Tests;

public:
  explicit RustPositions(const Module &M) {
    for (const Function &F : M) {
      if (!F.isDeclaration() || !F.getName().contains("4test16test_main_static"))
        continue;
      for (const User *U : F.users()) {
        auto *Call = dyn_cast<CallBase>(U);
        auto *List = Call && Call->arg_size() > 0 ? dyn_cast<GlobalVariable>(Call->getArgOperand(0)) : nullptr;
        if (List && List->hasInitializer())
          for (const Value *Test : List->getInitializer()->operands())
            Tests.insert(Test);
      }
    }
  }

  // Sets the positions to zero in `Bytes`, which are a field of the global's initialiser.
  void erase(const GlobalVariable &Global, MutableArrayRef<char> Bytes) const {
    auto Word = [&](size_t At) { return support::endian::read64le(Bytes.data() + At); };
    // A `panic::Location`: a name that has a NUL behind its length, the length, then line and column in 4 bytes each.
    const Constant *Fields = Global.getInitializer();
    if (Global.isConstant() && Fields->getNumOperands() == 2 && Bytes.size() == 16) {
      StringRef File = stringAt(Fields->getOperand(0));
      if (File.ends_with(StringRef(".rs\0", 4)) && Word(0) + 1 == File.size())
        std::fill_n(Bytes.begin() + 8, 8, 0);
    }
    // A `TestDesc` has the line and column of the start and the end of the test's name, in 8 bytes each.
    for (size_t At = 0; Tests.contains(&Global) && At + 32 <= Bytes.size(); At += 8)
      if (Word(At) != 0 && Word(At) == Word(At + 16) && Word(At + 8) < Word(At + 24)) {
        std::fill_n(Bytes.begin() + At, 32, 0);
        break;
      }
  }
};
} // namespace
