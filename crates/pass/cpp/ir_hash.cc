// Hashes of optimised functions and variables that do not depend on addresses, debug information or line numbers.
//
// A definition is hashed together with the private data that it can reach: strings, tables, static variables, and the
// virtual tables that every user emits. Functions and all other variables are referred to by name. LLVM's own
// `StructuralHash` is not enough, since it ignores memory orders, attributes and most data.
#include "llvm/ADT/SetVector.h"
#include "llvm/ADT/StringExtras.h"
#include "llvm/IR/InlineAsm.h"
#include "llvm/IR/Instructions.h"
#include "llvm/IR/Operator.h"
#include "llvm/Support/BLAKE3.h"
#include <map>

using namespace llvm;

namespace {
using Digest = BLAKE3Result<16>;

// The input of a hash.
struct HashInput {
  SmallString<256> Bytes;

  void number(uint64_t N) {
    for (; N >= 128; N >>= 7)
      Bytes.push_back(char(N | 128));
    Bytes.push_back(char(N));
  }
  void text(StringRef Text) {
    number(Text.size());
    Bytes.append(Text);
  }
  void digest(const Digest &D) { Bytes.append(D.begin(), D.end()); }
  Digest finish() const { return BLAKE3::hash<16>(arrayRefFromStringRef(Bytes)); }
};

// Whether rustc mangled the name. Such a name is unique in a program, whichever unit it is compiled in.
bool isRustName(StringRef Name) {
  constexpr size_t HashLength = sizeof("17h0123456789abcdefE") - 1;
  return Name.starts_with("_R") || (Name.starts_with("_ZN") && Name.take_back(HashLength).starts_with("17h"));
}

// Whether only the code and data of this unit can reach the variable, or every other user has its own copy.
bool isPrivateData(const GlobalValue &Value) {
  auto *Variable = dyn_cast<GlobalVariable>(&Value);
  if (!Variable || !Variable->hasInitializer())
    return false;
  // Virtual tables and type information, guards, and the static variables of inline functions.
  StringRef Name = Variable->getName();
  bool IsEmittedByUsers = Name.starts_with("_ZT") || Name.starts_with("_ZGV") || Name.starts_with("_ZZ");
  return Variable->hasLocalLinkage() || (Variable->hasLinkOnceODRLinkage() && IsEmittedByUsers);
}

// Other attributes are hints, or promises about the code. The optimiser infers those from callees, so they would carry a
// change of one function into all its callers.
bool affectsBehaviour(Attribute A) {
  constexpr Attribute::AttrKind Kinds[] = {
      Attribute::InReg, Attribute::SExt, Attribute::ZExt, Attribute::Naked, Attribute::NoRedZone,
      Attribute::OptimizeNone, Attribute::ReturnsTwice, Attribute::StackAlignment, Attribute::StackProtect,
      Attribute::StackProtectReq, Attribute::StackProtectStrong, Attribute::DisableSanitizerInstrumentation};
  return A.isStringAttribute() || A.isTypeAttribute() || is_contained(Kinds, A.getKindAsEnum());
}

// A definition with all private data that it reaches.
struct Hashed {
  Digest Hash;
  // The symbols that they refer to, and that another unit or a library may define.
  SmallSetVector<const GlobalValue *, 8> Symbols;
};

class IRHasher {
  // One definition. Its hash refers to other globals by their index in `Globals`.
  struct Node {
    Digest Hash;
    SmallVector<const GlobalValue *, 4> Globals;
  };

  RustPositions Positions;
  std::map<const GlobalValue *, Node> Nodes;
  DenseMap<const Type *, Digest> Types;
  DenseMap<const void *, Digest> Attributes;

  // The state while one node is made.
  HashInput In;
  DenseMap<const Value *, unsigned> Numbers;
  Node *Current = nullptr;

  Digest type(const Type *T) {
    if (auto Known = Types.find(T); Known != Types.end())
      return Known->second;
    HashInput Own;
    Own.number(T->getTypeID());
    Own.number(T->getPrimitiveSizeInBits().getKnownMinValue());
    if (auto *Array = dyn_cast<ArrayType>(T))
      Own.number(Array->getNumElements());
    else if (auto *Struct = dyn_cast<StructType>(T))
      Own.number(Struct->isPacked());
    else if (auto *Signature = dyn_cast<FunctionType>(T))
      Own.number(Signature->isVarArg());
    else if (T->isPointerTy())
      Own.number(T->getPointerAddressSpace());
    for (const Type *Part : T->subtypes())
      Own.digest(type(Part));
    return Types[T] = Own.finish();
  }

  Digest attributes(AttributeList List) {
    if (auto Known = Attributes.find(List.getRawPointer()); Known != Attributes.end())
      return Known->second;
    HashInput Own;
    for (unsigned Index : List.indexes())
      for (Attribute A : List.getAttributes(Index)) {
        if (!affectsBehaviour(A))
          continue;
        Own.number(Index);
        if (A.isTypeAttribute()) {
          Own.number(A.getKindAsEnum());
          Own.digest(type(A.getValueAsType()));
        } else
          Own.text(A.getAsString());
      }
    return Attributes[List.getRawPointer()] = Own.finish();
  }

  void integer(const APInt &N) {
    for (unsigned Word = 0; Word < N.getNumWords(); ++Word)
      In.number(N.getRawData()[Word]);
  }

  void value(const Value *V) {
    if (auto *Global = dyn_cast<GlobalValue>(V)) {
      auto [Entry, IsNew] = Numbers.try_emplace(V, Current->Globals.size());
      if (IsNew)
        Current->Globals.push_back(Global);
      In.number('g');
      return In.number(Entry->second);
    }
    if (isa<Instruction>(V) || isa<Argument>(V) || isa<BasicBlock>(V)) {
      In.number('l');
      return In.number(Numbers.lookup(V));
    }
    In.number('c');
    In.number(V->getValueID());
    In.digest(type(V->getType()));
    if (auto *Int = dyn_cast<ConstantInt>(V))
      integer(Int->getValue());
    else if (auto *Float = dyn_cast<ConstantFP>(V))
      integer(Float->getValueAPF().bitcastToAPInt());
    else if (auto *Data = dyn_cast<ConstantDataSequential>(V))
      In.text(Data->getRawDataValues());
    else if (auto *Label = dyn_cast<BlockAddress>(V)) {
      const Function *F = Label->getFunction();
      value(F);
      const BasicBlock *Block = Label->getBasicBlock();
      In.number(std::distance(F->begin(), Block->getIterator()));
    } else if (auto *Assembly = dyn_cast<InlineAsm>(V)) {
      assembly(Assembly->getAsmString());
      In.text(Assembly->getConstraintString());
      In.number(Assembly->hasSideEffects() | Assembly->getDialect() << 1);
    } else if (auto *Wrapped = dyn_cast<MetadataAsValue>(V)) {
      auto *Text = dyn_cast<MDString>(Wrapped->getMetadata());
      In.text(Text ? Text->getString() : "");
    } else if (auto *C = dyn_cast<Constant>(V)) {
      if (auto *Expression = dyn_cast<ConstantExpr>(C))
        In.number(Expression->getOpcode());
      if (auto *Element = dyn_cast<GEPOperator>(C))
        In.digest(type(Element->getSourceElementType()));
      In.number(C->getNumOperands());
      for (const Value *Operand : C->operands())
        value(Operand);
    }
  }

  void assembly(StringRef Text) {
    In.text(Text);
    IncludesFiles |= includesFiles(Text);
  }

  template <typename Access> void access(const Access &A, AtomicOrdering Order) {
    In.number(unsigned(Order));
    In.number(A.getSyncScopeID());
    In.number(A.getAlign().value() << 1 | A.isVolatile());
  }

  // What an instruction has beside its opcode, type and operands.
  void details(const Instruction &I) {
    auto Each = [&](auto Range) {
      In.number(Range.size());
      for (auto N : Range)
        In.number(N);
    };
    if (auto *Load = dyn_cast<LoadInst>(&I))
      access(*Load, Load->getOrdering());
    else if (auto *Store = dyn_cast<StoreInst>(&I))
      access(*Store, Store->getOrdering());
    else if (auto *Update = dyn_cast<AtomicRMWInst>(&I)) {
      access(*Update, Update->getOrdering());
      In.number(Update->getOperation());
    } else if (auto *Exchange = dyn_cast<AtomicCmpXchgInst>(&I)) {
      access(*Exchange, Exchange->getSuccessOrdering());
      In.number(unsigned(Exchange->getFailureOrdering()) << 1 | Exchange->isWeak());
    } else if (auto *Fence = dyn_cast<FenceInst>(&I)) {
      In.number(unsigned(Fence->getOrdering()));
      In.number(Fence->getSyncScopeID());
    } else if (auto *Call = dyn_cast<CallBase>(&I)) {
      In.digest(type(Call->getFunctionType()));
      In.digest(attributes(Call->getAttributes()));
      In.number(Call->getCallingConv() << 1 | Call->isMustTailCall());
    } else if (auto *Slot = dyn_cast<AllocaInst>(&I)) {
      In.digest(type(Slot->getAllocatedType()));
      In.number(Slot->getAlign().value());
    } else if (auto *Element = dyn_cast<GetElementPtrInst>(&I))
      In.digest(type(Element->getSourceElementType()));
    else if (auto *Comparison = dyn_cast<CmpInst>(&I))
      In.number(Comparison->getPredicate());
    else if (auto *Extract = dyn_cast<ExtractValueInst>(&I))
      Each(Extract->getIndices());
    else if (auto *Insert = dyn_cast<InsertValueInst>(&I))
      Each(Insert->getIndices());
    else if (auto *Shuffle = dyn_cast<ShuffleVectorInst>(&I))
      Each(Shuffle->getShuffleMask());
    else if (auto *Pad = dyn_cast<LandingPadInst>(&I))
      In.number(Pad->isCleanup());
    else if (auto *Phi = dyn_cast<PHINode>(&I))
      for (const BasicBlock *From : Phi->blocks())
        value(From);
    else if (auto *Switch = dyn_cast<SwitchInst>(&I))
      for (auto &Case : Switch->cases())
        value(Case.getCaseValue());
  }

  void function(const Function &F) {
    In.digest(attributes(F.getAttributes()));
    In.number(F.getCallingConv());
    // The personality routine, and prefix and prologue data.
    for (const Value *Operand : F.operands())
      value(Operand);
    unsigned Next = 0;
    for (const Argument &A : F.args())
      Numbers[&A] = Next++;
    for (const BasicBlock &Block : F) {
      Numbers[&Block] = Next++;
      for (const Instruction &I : Block)
        if (!I.isDebugOrPseudoInst())
          Numbers[&I] = Next++;
    }
    LineOperands Lines(F);
    for (const Instruction &I : instructions(F)) {
      if (I.isDebugOrPseudoInst())
        continue;
      In.number(I.getOpcode());
      In.number(I.getRawSubclassOptionalData() << 1 | I.hasMetadata(LLVMContext::MD_nosanitize));
      In.digest(type(I.getType()));
      In.number(I.getNumOperands());
      for (unsigned N = 0; N < I.getNumOperands(); ++N)
        if (auto Distance = Lines.distance(I, N)) {
          In.number('n');
          In.number(*Distance);
        } else
          value(I.getOperand(N));
      details(I);
    }
  }

  void variable(const GlobalVariable &Variable) {
    In.number(Variable.getAlign().valueOrOne().value() << 1 | Variable.isConstant());
    auto *Fields = dyn_cast<ConstantStruct>(Variable.getInitializer());
    if (!Fields)
      return value(Variable.getInitializer());
    for (const Value *Field : Fields->operands())
      if (auto *Data = dyn_cast<ConstantDataArray>(Field); Data && Data->isString()) {
        SmallString<64> Bytes(Data->getAsString());
        Positions.erase(Variable, Bytes);
        In.number('s');
        In.text(Bytes);
      } else
        value(Field);
  }

  const Node &node(const GlobalValue &Global) {
    auto [Entry, IsNew] = Nodes.try_emplace(&Global);
    if (!IsNew)
      return Entry->second;
    Current = &Entry->second;
    In.Bytes.clear();
    Numbers.shrink_and_clear();
    // The compiler numbers its anonymous constants in order of appearance.
    auto *Variable = dyn_cast<GlobalVariable>(&Global);
    bool IsAnonymous = Variable && Variable->isConstant() && Variable->hasPrivateLinkage();
    In.text(IsAnonymous ? "" : Global.getName());
    In.digest(type(Global.getValueType()));
    In.number(Global.getThreadLocalMode() << 1 | Global.hasWeakAnyLinkage());
    if (!isRustName(Global.getName()))
      In.number(Global.getVisibility());
    if (Variable) {
      In.text(Variable->getSection());
      variable(*Variable);
    } else if (auto *F = dyn_cast<Function>(&Global))
      function(*F);
    else
      // An alias or an ifunc.
      value(Global.getOperand(0));
    Current->Hash = In.finish();
    return *Current;
  }

public:
  // Whether some hashed assembly includes a file, whose contents are then in no hash.
  bool IncludesFiles = false;

  static bool includesFiles(StringRef Assembly) {
    return Assembly.contains_insensitive(".incbin") || Assembly.contains_insensitive(".include");
  }

  explicit IRHasher(const Module &M) : Positions(M) {}

  Hashed hash(const GlobalValue &Definition) {
    Hashed Result;
    HashInput All;
    SmallVector<const GlobalValue *, 16> Reached = {&Definition};
    SmallDenseMap<const GlobalValue *, unsigned, 16> Indexes;
    for (size_t Next = 0; Next < Reached.size(); ++Next) {
      const Node &N = node(*Reached[Next]);
      All.digest(N.Hash);
      for (const GlobalValue *Global : N.Globals)
        if (isPrivateData(*Global)) {
          auto [Entry, IsNew] = Indexes.try_emplace(Global, Reached.size());
          if (IsNew)
            Reached.push_back(Global);
          All.number(Entry->second);
        } else {
          All.number(0);
          All.text(Global->getName());
          if (!Global->hasLocalLinkage() && !isRustName(Global->getName()) && !Global->getName().starts_with("llvm."))
            Result.Symbols.insert(Global);
        }
    }
    Result.Hash = All.finish();
    return Result;
  }
};
} // namespace
