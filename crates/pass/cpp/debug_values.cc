// Removes debug information about variables in registers, which takes a quarter of the compile time.
// Variables in memory keep theirs: reports name the stack variables that threads race on.
#include "shim.h"
#include "llvm/IR/DebugProgramInstruction.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/IR/Instructions.h"
#include "llvm/Transforms/Utils/PromoteMemToReg.h"

using namespace llvm;

// Before optimisation this also removes the variables that will be promoted to registers.
static void dropDebugValues(Function &F) {
  if (F.hasOptNone())
    return;
  DenseMap<AllocaInst *, bool> Promotable;
  auto InMemory = [&](DbgVariableRecord &Record) {
    if (Record.isDbgValue() || (Record.isDbgAssign() && Record.isKillAddress()))
      return false;
    auto *Slot = dyn_cast_or_null<AllocaInst>(Record.getAddress());
    if (!Slot)
      return true;
    auto [Known, New] = Promotable.try_emplace(Slot);
    if (New)
      Known->second = isAllocaPromotable(Slot);
    return !Known->second;
  };
  for (Instruction &I : instructions(F))
    for (DbgVariableRecord &Record : make_early_inc_range(filterDbgVars(I.getDbgRecordRange())))
      if (!InMemory(Record))
        Record.eraseFromParent();
}
