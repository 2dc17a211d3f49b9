// What the footprints of tests need of an object: a hash of each function, a mark that is set when it is entered, and hashes
// of everything else. `crates/wire/src/usage.rs` has the layouts.
#include "llvm-c/Core.h"
#include "llvm/ADT/StringExtras.h"
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/Transforms/Utils/ModuleUtils.h"

using namespace llvm;

namespace {
class Footprint {
  enum Flag : uint32_t { NoFlag = 0, Environment = 1, SystemCalls = 2, Copy = 4 };

  // Holds the index of a function's mark. The detecting body inherits it, and so sets the same mark.
  static constexpr StringRef MarkAttribute = "deadheat-mark";

  Module &M;
  // What follows the mark's address in a function's row. The flags are complete only after instrumentation.
  struct Row {
    std::string BeforeFlags, AfterFlags;
    uint32_t Flags = NoFlag;

    std::string text(bool MakesSystemCalls) const {
      return BeforeFlags + utostr(Flags | (MakesSystemCalls ? SystemCalls : NoFlag)) + AfterFlags;
    }
  };
  DenseMap<const Function *, Row> Rows;
  // The unit's row. Without one, the driver hashes the whole object.
  std::string UnitRow;

  static std::string quad(uint64_t N) { return ".quad 0x" + utohexstr(N) + "\n"; }
  static APInt number(const Digest &D) {
    return APInt(128, {support::endian::read64le(D.data()), support::endian::read64le(D.data() + 8)});
  }
  static std::string octa(const APInt &N) { return quad(N.getRawData()[0]) + quad(N.getRawData()[1]); }
  static std::string key(StringRef Name) {
    return quad(support::endian::read64le(BLAKE3::hash<8>(arrayRefFromStringRef(Name)).data()));
  }
  static StringRef symbol(const GlobalValue &Global) { return GlobalValue::dropLLVMManglingEscape(Global.getName()); }

  static Row row(const std::string &Start, const Hashed &H, uint32_t Flags) {
    Row Result = {Start + octa(number(H.Hash)) + ".long ", "," + utostr(H.Symbols.size()) + "\n", Flags};
    for (const GlobalValue *Symbol : H.Symbols)
      Result.AfterFlags += key(symbol(*Symbol));
    return Result;
  }

  static bool makesSystemCalls(StringRef Assembly) { return Assembly.contains_insensitive("syscall"); }

  // Instrumentation sends most system calls through the runtime, which records their paths. This finds those that are left.
  static bool makesSystemCalls(const Function &F) {
    return any_of(instructions(F), [](const Instruction &I) {
      auto *Call = dyn_cast<CallBase>(&I);
      return Call && Call->isInlineAsm() && makesSystemCalls(cast<InlineAsm>(Call->getCalledOperand())->getAsmString());
    });
  }

  static bool canBeMarked(const Function &F) { return !F.hasFnAttribute(Attribute::Naked) && !F.isPresplitCoroutine(); }

  // The C library passes the environment to `main` and to constructors as their third argument.
  static bool takesEnvironment(const Function &F) {
    auto IsConstructorEntry = [](const User *U) {
      auto *Variable = dyn_cast<GlobalVariable>(U);
      auto *Entry = dyn_cast<ConstantStruct>(U);
      return (Variable && Variable->getSection().contains("init_array")) ||
             (Entry && any_of(Entry->users(), [](const User *List) {
                return any_of(List->users(), [](const User *G) { return G->getName() == "llvm.global_ctors"; });
              }));
    };
    return F.arg_size() >= 3 && !F.getArg(2)->use_empty() &&
           (F.getName() == "main" || any_of(F.users(), IsConstructorEntry));
  }

  void describeFunctions(IRHasher &Hasher) {
    for (Function &F : M) {
      if (F.isDeclarationForLinker() || !canBeMarked(F))
        continue;
      // The unit of a Rust function changes with the size of other functions.
      bool IsRust = isRustName(F.getName()), IsStatic = F.hasLocalLinkage() && !IsRust;
      std::string Name = (IsStatic ? M.getSourceFileName() + ":" : "") + symbol(F).str();
      uint32_t Flags = (IsRust ? Copy : NoFlag) | (takesEnvironment(F) ? Environment : NoFlag);
      Hashed Code = Hasher.hash(F);
      F.addFnAttr(MarkAttribute, utostr(Rows.size()));
      Rows[&F] = row(key(Name), Code, Flags);
    }
  }

  // Everything that can take effect although no marked function of this unit refers to it.
  void describeGlobals(IRHasher &Hasher) {
    SmallVector<GlobalValue *, 8> Kept;
    collectUsedGlobalVariables(M, Kept, /*CompilerUsed=*/false);
    collectUsedGlobalVariables(M, Kept, /*CompilerUsed=*/true);
    SmallPtrSet<const GlobalValue *, 8> IsKept(Kept.begin(), Kept.end());

    // The C API is the same for every version of LLVM (c_api.cc).
    size_t Length = 0;
    const char *Text = LLVMGetModuleInlineAsm(wrap(&M), &Length);
    std::string Assembly(Text, Length);
    APInt Sum(128, 0);
    HashInput Ordered;
    Hashed Unit = {};
    bool MakesSystemCalls = makesSystemCalls(Assembly);
    if (!Assembly.empty())
      Ordered.text(Assembly);
    for (const GlobalValue &Global : M.global_values()) {
      auto *F = dyn_cast<Function>(&Global);
      StringRef Section = isa<GlobalVariable>(Global) ? Global.getSection() : "";
      if (Global.isDeclarationForLinker() || (F && canBeMarked(*F)) || Section == "llvm.metadata" ||
          Section.starts_with(".debug") || (isPrivateData(Global) && Section.empty() && !IsKept.contains(&Global)))
        continue;
      Hashed H = Hasher.hash(Global);
      Unit.Symbols.insert(H.Symbols.begin(), H.Symbols.end());
      MakesSystemCalls |= F && makesSystemCalls(*F);
      if (!Section.empty() || Global.hasAppendingLinkage() || Global.hasWeakAnyLinkage())
        Ordered.digest(H.Hash);
      else
        Sum += number(H.Hash);
    }
    if (!Ordered.Bytes.empty())
      Unit.Hash = Ordered.finish();
    if (!Hasher.IncludesFiles && !IRHasher::includesFiles(Assembly))
      UnitRow = row(octa(Sum), Unit, NoFlag).text(MakesSystemCalls);
  }

  // The mark is tested first, so that the threads of a native run do not keep writing to one cache line.
  void mark(Function &F, const std::string &Mark) {
    std::string Text = "cmpb $$0," + Mark + "(%rip)\njne 772f\nmovb $$1," + Mark + "(%rip)\n772:\n";
    // The row is tied to the function's section, so that the linker drops both or neither.
    if (auto Own = Rows.find(&F); Own != Rows.end())
      Text += ".Ldh_marked${:uid}:\n.pushsection .dh.functions,\"o?\",@progbits,.Ldh_marked${:uid}\n.quad " + Mark +
              "\n" + Own->second.text(makesSystemCalls(F)) + ".popsection";
    BasicBlock &Entry = F.getEntryBlock();
    IRBuilder<> Builder(&Entry, Entry.getFirstNonPHIOrDbgOrAlloca());
    // Without a location, debuggers count it as a part of the prologue.
    Builder.SetCurrentDebugLocation(DebugLoc());
    auto *Signature = FunctionType::get(Builder.getVoidTy(), false);
    CallInst *Call = Builder.CreateCall(InlineAsm::get(Signature, Text, "~{flags}", /*hasSideEffects=*/true));
    Call->setDoesNotThrow();
    Call->setMetadata(LLVMContext::MD_nosanitize, MDNode::get(M.getContext(), {}));
  }

public:
  // Hashes a module that is not instrumented yet.
  explicit Footprint(Module &M) : M(M) {
    IRHasher Hasher(M);
    describeFunctions(Hasher);
    describeGlobals(Hasher);
  }

  // Adds the marks and the tables, after the module was instrumented.
  void write() {
    if (!UnitRow.empty())
      M.appendModuleInlineAsm(".pushsection .dh.globals,\"\",@progbits\n" + UnitRow + ".popsection\n");
    if (Rows.empty())
      return;
    auto *Bytes = ArrayType::get(Type::getInt8Ty(M.getContext()), Rows.size());
    auto *Marks =
        new GlobalVariable(M, Bytes, false, GlobalValue::PrivateLinkage, Constant::getNullValue(Bytes), "dh_marks");
    Marks->setSection("dh_marks");
    Marks->setAlignment(Align(1));
    appendToCompilerUsed(M, {Marks});
    for (Function &F : M)
      if (Attribute Index = F.getFnAttribute(MarkAttribute); Index.isValid()) {
        mark(F, (".L" + Marks->getName() + "+" + Index.getValueAsString()).str());
        F.removeFnAttr(MarkAttribute);
      }
  }
};
} // namespace
