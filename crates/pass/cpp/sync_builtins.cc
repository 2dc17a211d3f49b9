// GCC's `__sync` builtins are full barriers, but clang lowers them to the same instructions as sequentially consistent
// `__atomic` ones. Before optimisation they still differ: the latter pass their values through temporaries.
#include "shim.h"
#include "llvm/TargetParser/Triple.h"
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/IR/IntrinsicInst.h"
#include "llvm/IR/Module.h"

using namespace llvm;

namespace {
// Whether the address is that of a stack slot for which the source has no variable.
bool isTemporary(Value *Address) {
  auto *Slot = dyn_cast<AllocaInst>(Address);
  // Debug information refers to a variable through metadata.
  return Slot && !Slot->isUsedByMetadata() && none_of(Slot->users(), [](User *U) {
    auto *Store = dyn_cast<StoreInst>(U);
    return isa<IntrinsicInst>(U) || (Store && isa<Argument>(Store->getValueOperand()));
  });
}

// `x++` on an `_Atomic` variable looks the same, and is a full barrier on x86-64 too.
bool isSyncBuiltin(Instruction &I) {
  constexpr AtomicOrdering Full = AtomicOrdering::SequentiallyConsistent;
  // The `__atomic` form uses both the old value and the success flag.
  if (auto *Exchange = dyn_cast<AtomicCmpXchgInst>(&I))
    return Exchange->getSuccessOrdering() == Full && Exchange->getFailureOrdering() == Full && Exchange->hasOneUse();
  auto *Update = dyn_cast<AtomicRMWInst>(&I);
  if (!Update || Update->getOrdering() != Full)
    return false;
  auto *Operand = dyn_cast<LoadInst>(Update->getValOperand());
  Instruction *Next = Update->getNextNode();
  while (!Next->isTerminator() && !Next->mayReadOrWriteMemory())
    Next = Next->getNextNode();
  auto *Result = dyn_cast<StoreInst>(Next);
  return !(Operand && isTemporary(Operand->getPointerOperand()) && Result && isTemporary(Result->getPointerOperand()));
}

bool isFromClang(const Module &M) {
  const NamedMDNode *Producers = M.getNamedMetadata("llvm.ident");
  return !Producers || none_of(Producers->operands(), [](const MDNode *Producer) {
    auto *Name = dyn_cast<MDString>(Producer->getOperand(0));
    return Name && Name->getString().starts_with("rustc");
  });
}

// Puts a fence behind each such builtin. x86-64 emits no instruction for a fence with a scope of its own.
void fenceSyncBuiltins(Module &M) {
  if (!isFromClang(M) || !StringRef(Triple(M.getTargetTriple()).getArchName()).starts_with("x86_64"))
    return;
  for (Function &F : M)
    for (Instruction &I : make_early_inc_range(instructions(F)))
      if (isSyncBuiltin(I)) {
        IRBuilder<> Builder(I.getNextNode());
        Builder.SetCurrentDebugLocation(I.getDebugLoc());
        SyncScope::ID Scope = M.getContext().getOrInsertSyncScopeID("deadheat.sync");
        Builder.CreateFence(AtomicOrdering::SequentiallyConsistent, Scope);
      }
}
} // namespace
