// Calls of the runtime that are added before optimisation.
#pragma once
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/Module.h"
#include "llvm/Transforms/Utils/BasicBlockUtils.h"

// Calls the function before an instruction, unless it is missing: a library may be loaded by a program without the runtime.
inline void callRuntime(llvm::StringRef Name, llvm::ArrayRef<llvm::Value *> Arguments, llvm::Instruction *Before,
                        llvm::DebugLoc Location) {
  using namespace llvm;
  IRBuilder<> Builder(Before);
  SmallVector<Type *> Types;
  for (Value *Argument : Arguments)
    Types.push_back(Argument->getType());
  auto Callee = Before->getModule()->getOrInsertFunction(Name, FunctionType::get(Builder.getVoidTy(), Types, false));
  cast<Function>(Callee.getCallee())->setLinkage(GlobalValue::ExternalWeakLinkage);
  Builder.SetInsertPoint(SplitBlockAndInsertIfThen(Builder.CreateIsNotNull(Callee.getCallee()), Before, false));
  Builder.SetCurrentDebugLocation(Location);
  CallInst *Call = Builder.CreateCall(Callee, Arguments);
  Call->setDoesNotThrow();
  // Reports need the caller's frame and line.
  Call->setTailCallKind(CallInst::TCK_NoTail);
  Call->setCannotMerge();
}
