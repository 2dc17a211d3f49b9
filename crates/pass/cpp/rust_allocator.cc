// Tells the runtime about the blocks of a Rust `#[global_allocator]`, which need not pass through `malloc` and `free`.
#include "runtime_calls.h"
#include "llvm/IR/InstIterator.h"

using namespace llvm;

// Whether the function is the default allocator's, which ends in `malloc`.
static bool isDefaultAllocator(Function &F) {
  return any_of(instructions(F), [](Instruction &I) {
    auto *Call = dyn_cast<CallBase>(&I);
    return Call && Call->getCalledOperand()->getName().contains("__rdl_");
  });
}

// Runs before inlining, while the four functions that the attribute defines are still whole.
static void reportRustBlocks(Function &F) {
  StringRef Name = F.getName();
  bool Allocates = F.arg_size() == 2 && (Name.ends_with("__rust_alloc") || Name.ends_with("__rust_alloc_zeroed"));
  bool Frees = F.arg_size() == 3 && Name.ends_with("__rust_dealloc");
  bool Resizes = F.arg_size() == 4 && Name.ends_with("__rust_realloc");
  if (F.isDeclaration() || !(Allocates || Frees || Resizes) || isDefaultAllocator(F))
    return;
  DebugLoc Location;
  if (DISubprogram *Scope = F.getSubprogram())
    Location = DILocation::get(F.getContext(), Scope->getLine(), 0, Scope);
  SmallVector<ReturnInst *> Returns;
  for (BasicBlock &Block : F)
    if (auto *Return = dyn_cast<ReturnInst>(Block.getTerminator()); Return && !Frees)
      Returns.push_back(Return);
  if (!Allocates)
    callRuntime("dh_block_freed", {F.getArg(0), F.getArg(1)}, &*F.getEntryBlock().getFirstNonPHIOrDbgOrAlloca(), Location);
  for (ReturnInst *Return : Returns)
    callRuntime("dh_block_allocated", {Return->getReturnValue(), F.getArg(Resizes ? 3 : 0)}, Return, Location);
}
