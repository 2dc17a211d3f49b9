// Where the lives of local variables end.
#include "shim.h"
#include "llvm/IR/DebugInfoMetadata.h"
#include "llvm/IR/IntrinsicInst.h"
#include "llvm/IR/Module.h"

using namespace llvm;

// Standard libraries are left out for speed. So is `main`, whose variables many programs leave to threads that they do not join.
static bool isLeftOut(Instruction &End) {
  DILocation *Location = End.getDebugLoc();
  if (End.getFunction()->getName() == "main" && !(Location && Location->getInlinedAt()))
    return true;
  StringRef File = Location ? Location->getFilename() : "";
  return File.starts_with("/rustc/") || File.starts_with("library/") || File.contains("/rustlib/") ||
         File.contains("/include/c++/");
}

static bool hasLifetimeMarkers(AllocaInst &Slot) {
  return any_of(Slot.users(), [](User *Use) { return cast<Instruction>(Use)->isLifetimeStartOrEnd(); });
}

// Calls `found` with the address and size of each variable whose life ends at this marker or return.
extern "C" void dh_ending_variables(LLVMValueRef at, void (*found)(void *, LLVMValueRef, uint64_t), void *context) {
  Instruction *End = unwrap<Instruction>(at);
  auto Report = [&](AllocaInst *Slot) {
    if (Slot && Slot->isStaticAlloca())
      if (auto Size = Slot->getAllocationSize(End->getModule()->getDataLayout()); Size && !Size->isScalable())
        found(context, wrap(Slot), Size->getFixedValue());
  };
  if (auto *Marker = dyn_cast<IntrinsicInst>(End)) {
    if (Marker->getIntrinsicID() == Intrinsic::lifetime_end && !isLeftOut(*End))
      Report(dyn_cast<AllocaInst>(Marker->getArgOperand(Marker->arg_size() - 1)));
  } else if (isa<ReturnInst>(End) && !End->getParent()->getTerminatingMustTailCall() && !isLeftOut(*End)) {
    // Unoptimised code has no markers.
    for (Instruction &I : End->getFunction()->getEntryBlock())
      if (auto *Slot = dyn_cast<AllocaInst>(&I); Slot && !hasLifetimeMarkers(*Slot))
        Report(Slot);
  }
}
