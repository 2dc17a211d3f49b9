// Hides the table of threads that Rust's standard library keeps for its message about a stack overflow.
//
// Every thread takes the table's locks when it starts and when it ends. They would order all that one thread has done before all
// that a later one does, and so hide races. So they are not watched, and the runtime ignores the accesses that they protect.
#include "runtime_calls.h"

using namespace llvm;

static void hideRustThreadTable(Module &M) {
  SmallVector<std::pair<Instruction *, bool>> Operations;
  for (GlobalVariable &Global : M.globals()) {
    bool IsMutex = Global.getName().contains("14stack_overflow11thread_info4LOCK");
    if (!IsMutex && !Global.getName().contains("14stack_overflow11thread_info9SPIN_LOCK"))
      continue;
    for (User *Use : Global.users())
      if (auto *I = dyn_cast<Instruction>(Use); I && I->isAtomic() && !I->hasMetadata(LLVMContext::MD_nosanitize))
        Operations.emplace_back(I, IsMutex);
  }
  auto IsUnlock = [](auto &Operation) { return Operation.second && isa<AtomicRMWInst>(Operation.first); };
  // The mutex is the outer lock. If its functions were not inlined, the table stays as visible as any other data.
  if (none_of(Operations, IsUnlock))
    return;
  for (auto [I, IsMutex] : Operations) {
    I->setMetadata(LLVMContext::MD_nosanitize, MDNode::get(M.getContext(), {}));
    if (IsMutex && isa<AtomicCmpXchgInst>(I))
      callRuntime("dh_hidden_begin", {}, I, I->getDebugLoc());
    else if (IsMutex && isa<AtomicRMWInst>(I))
      callRuntime("dh_hidden_end", {}, I->getNextNode(), I->getDebugLoc());
  }
}
