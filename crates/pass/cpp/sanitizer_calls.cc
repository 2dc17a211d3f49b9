// Replaces the calls of the sanitizers' interface that need no runtime. Programs make them once a sanitizer's macro is defined.
#include "shim.h"
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/Module.h"

using namespace llvm;

// Puts the code that a call stands for before it. False if the call must stay.
static bool expandSanitizerCall(CallBase &Call, StringRef Name) {
  IRBuilder<> B(&Call);
  bool HasAddress = Call.arg_size() > 0 && Call.getArgOperand(0)->getType()->isPointerTy();
  if (Name.starts_with("unaligned_load") && HasAddress && Call.getType()->isIntegerTy()) {
    Call.replaceAllUsesWith(B.CreateAlignedLoad(Call.getType(), Call.getArgOperand(0), Align(1)));
    return true;
  }
  if (!Call.getType()->isVoidTy())
    return false;
  if (Name.starts_with("unaligned_store") && HasAddress && Call.arg_size() == 2) {
    B.CreateAlignedStore(Call.getArgOperand(1), Call.getArgOperand(0), Align(1));
    return true;
  }
  // These hooks announce a system call, which the runtime intercepts itself.
  return Name.starts_with("syscall_pre_impl_") || Name.starts_with("syscall_post_impl_");
}

static void expandSanitizerCalls(Module &M) {
  for (Function &F : M) {
    StringRef Name = F.getName();
    if (!F.isDeclaration() || !Name.consume_front("__sanitizer_"))
      continue;
    for (User *Use : make_early_inc_range(F.users())) {
      auto *Call = dyn_cast<CallBase>(Use);
      if (!Call || Call->getCalledOperand() != &F || !expandSanitizerCall(*Call, Name))
        continue;
      if (auto *Invoke = dyn_cast<InvokeInst>(Call)) {
        IRBuilder<>(Call).CreateBr(Invoke->getNormalDest());
        Invoke->getUnwindDest()->removePredecessor(Invoke->getParent());
      }
      Call->eraseFromParent();
    }
  }
}
