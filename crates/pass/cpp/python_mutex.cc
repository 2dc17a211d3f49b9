// Makes every PyMutex operation a call of the interpreter's function, which the launcher of Python programs interposes.
//
// Python.h has inline functions that call it only after a failed compare-exchange. The function alone does the same.
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/Transforms/Utils/BasicBlockUtils.h"

using namespace llvm;

static void callPythonMutex(Function &F) {
  StringRef Name = F.getName();
  if (F.isDeclaration() || !F.hasLocalLinkage() || F.arg_size() != 1 ||
      (Name != "_PyMutex_Lock" && Name != "_PyMutex_Unlock" && Name != "_ZL13_PyMutex_LockP7PyMutex" &&
       Name != "_ZL15_PyMutex_UnlockP7PyMutex"))
    return;
  for (Instruction &I : instructions(F)) {
    auto *Call = dyn_cast<CallInst>(&I);
    Function *Callee = Call ? Call->getCalledFunction() : nullptr;
    if (!Callee || (Callee->getName() != "PyMutex_Lock" && Callee->getName() != "PyMutex_Unlock"))
      continue;
    // The old blocks become unreachable.
    IRBuilder<> Builder(BasicBlock::Create(F.getContext(), "", &F, &F.getEntryBlock()));
    Builder.SetCurrentDebugLocation(Call->getDebugLoc());
    Builder.CreateCall(Callee, {F.getArg(0)})->setTailCallKind(CallInst::TCK_NoTail);
    Builder.CreateRetVoid();
    EliminateUnreachableBlocks(F);
    return;
  }
}
