// Tells the runtime where Rust's async functions and C++ coroutines are suspended, so that a hang can name its tasks.
#include "runtime_calls.h"
#include "llvm/IR/DebugInfoMetadata.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/IR/IntrinsicInst.h"

using namespace llvm;

// A coroutine is known by its frame. Its initial and final suspensions are no `co_await` of the user's.
static void reportCoroutine(Function &F) {
  Value *Frame = nullptr;
  SmallVector<IntrinsicInst *> Suspensions;
  for (Instruction &I : instructions(F))
    if (auto *Call = dyn_cast<IntrinsicInst>(&I)) {
      if (Call->getIntrinsicID() == Intrinsic::coro_begin)
        Frame = Call;
      if (Call->getIntrinsicID() == Intrinsic::coro_suspend && cast<Constant>(Call->getArgOperand(1))->isNullValue())
        Suspensions.push_back(Call);
    }
  if (!Frame || Suspensions.empty())
    return;
  auto *Begin = cast<Instruction>(Frame);
  callRuntime("dh_task_resumed", {Frame}, Begin->getNextNode(), Begin->getDebugLoc());
  for (IntrinsicInst *Suspension : Suspensions) {
    auto *Save = dyn_cast<Instruction>(Suspension->getArgOperand(0));
    auto *Switch = Suspension->hasOneUse() ? dyn_cast<SwitchInst>(Suspension->user_back()) : nullptr;
    if (!Save || !Switch)
      continue;
    if (Suspension != Suspensions.front())
      callRuntime("dh_task_suspended", {Frame}, Save, Save->getDebugLoc());
    // The cases resume and destroy it.
    for (auto Case : Switch->cases())
      callRuntime("dh_task_resumed", {Frame}, &*Case.getCaseSuccessor()->getFirstInsertionPt(), Save->getDebugLoc());
  }
}

static int64_t constantOffset(Value *Pointer, const DataLayout &Layout) {
  APInt Offset(64, 0);
  Pointer->stripAndAccumulateConstantOffsets(Layout, Offset, true);
  return Offset.getSExtValue();
}

// A future is known by its state field. Its poll and drop functions begin with a switch on that field, and an `.await`
// stores a state of 3 or more.
static void reportFuture(Function &F, bool Polls) {
  constexpr uint64_t FirstSuspendedState = 3;
  auto Dispatch = find_if(F, [](BasicBlock &Block) { return isa<SwitchInst>(Block.getTerminator()); });
  if (Dispatch == F.end())
    return;
  auto *Switch = cast<SwitchInst>(Dispatch->getTerminator());
  Value *Condition = Switch->getCondition();
  auto *State = dyn_cast<LoadInst>(isa<CastInst>(Condition) ? cast<CastInst>(Condition)->getOperand(0) : Condition);
  if (!State)
    return;
  const DataLayout &Layout = F.getParent()->getDataLayout();
  SmallVector<StoreInst *> Suspensions;
  for (Instruction &I : instructions(F))
    if (auto *Store = dyn_cast<StoreInst>(&I); Store && Polls)
      if (auto *Stored = dyn_cast<ConstantInt>(Store->getValueOperand()))
        if (Stored->getType() == State->getType() && Stored->uge(FirstSuspendedState) &&
            !isa<AllocaInst>(Store->getPointerOperand()->stripInBoundsOffsets()) &&
            constantOffset(Store->getPointerOperand(), Layout) == constantOffset(State->getPointerOperand(), Layout))
          Suspensions.push_back(Store);
  callRuntime("dh_task_resumed", {State->getPointerOperand()}, Switch, Switch->getDebugLoc());
  for (StoreInst *Store : Suspensions)
    callRuntime("dh_task_suspended", {Store->getPointerOperand()}, Store, Store->getDebugLoc());
}

static void reportSuspensions(Function &F) {
  if (F.isDeclaration() || !F.getSubprogram())
    return;
  StringRef Name = F.getSubprogram()->getName();
  if (F.isPresplitCoroutine())
    reportCoroutine(F);
  else if (Name.starts_with("{async_"))
    reportFuture(F, true);
  else if ((Name.starts_with("drop_in_place<") || Name.starts_with("drop_glue<")) && Name.contains("{async_"))
    reportFuture(F, false);
}
