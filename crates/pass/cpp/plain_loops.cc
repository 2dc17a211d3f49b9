// Uninstrumented copies of loops, for the symbolic build (see src/concolic/plain_loops.rs).
#include "shim.h"
#include "llvm/ADT/SetVector.h"
#include "llvm/Analysis/LoopInfo.h"
#include "llvm/IR/CFG.h"
#include "llvm/IR/Dominators.h"
#include "llvm/IR/IRBuilder.h"
#include "llvm/IR/IntrinsicInst.h"
#include "llvm/IR/Module.h"
#include "llvm/Transforms/Utils/Cloning.h"
#include "llvm/Transforms/Utils/LoopSimplify.h"
#include "llvm/Transforms/Utils/LoopUtils.h"
#include "llvm/Transforms/Utils/ValueMapper.h"

using namespace llvm;

namespace {
// Larger loops are not copied: each exit has code for each branch.
constexpr unsigned MaxCopiedInstructions = 400, MaxCopiedBranches = 16, MaxCopiedExits = 4;

struct CopiedLoop {
  BasicBlock *Preheader, *Header;
  SmallVector<BasicBlock *, 16> Blocks;
};

bool canCopy(const Loop &L) {
  unsigned Instructions = 0, Branches = 0;
  for (BasicBlock *B : L.blocks()) {
    Instruction *End = B->getTerminator();
    if (!isa<BranchInst>(End) || B->hasAddressTaken())
      return false;
    Branches += End->getNumSuccessors() == 2;
    Instructions += B->size();
    for (Instruction &I : *B) {
      bool Calls = isa<CallBase>(I) && !(isa<IntrinsicInst>(I) && (I.isLifetimeStartOrEnd() || !I.mayHaveSideEffects()));
      if (Calls || I.isAtomic() || I.isVolatile() || isa<AllocaInst>(I))
        return false;
    }
  }
  SmallVector<Loop::Edge, 4> Exits;
  L.getExitEdges(Exits);
  return L.getLoopPreheader() && Instructions <= MaxCopiedInstructions && Branches <= MaxCopiedBranches &&
         !Exits.empty() && Exits.size() <= MaxCopiedExits;
}

// The outermost loops that can be copied.
void findCopies(Loop &L, SmallVectorImpl<CopiedLoop> &Found) {
  if (canCopy(L))
    return Found.push_back({L.getLoopPreheader(), L.getHeader(), {L.block_begin(), L.block_end()}});
  for (Loop *Inner : L)
    findCopies(*Inner, Found);
}

// `Numbered` counts the function's branches that have a copy.
void copyLoop(Function &F, const CopiedLoop &L, uint64_t &Numbered) {
  LLVMContext &C = F.getContext();
  Module &M = *F.getParent();
  Type *I64 = Type::getInt64Ty(C);
  MDNode *Mark = MDNode::get(C, {});
  SmallPtrSet<BasicBlock *, 16> Inside(L.Blocks.begin(), L.Blocks.end());
  SmallSetVector<Value *, 16> Operands;
  ValueToValueMapTy Map;
  SmallVector<BasicBlock *, 16> Copies;
  for (BasicBlock *B : L.Blocks) {
    for (Instruction &I : *B)
      for (Value *V : I.operands())
        if (auto *From = dyn_cast<Instruction>(V); isa<Argument>(V) || (From && !Inside.count(From->getParent())))
          if (V->getType()->isIntOrPtrTy() && !isa<AllocaInst>(V))
            Operands.insert(V);
    Copies.push_back(CloneBasicBlock(B, Map, "", &F));
    Map[B] = Copies.back();
  }
  BasicBlock *Entry = BasicBlock::Create(C, "", &F);
  Map[L.Preheader] = Entry;
  remapInstructionsInBlocks(Copies, Map);
  auto Copy = [&](Value *V) -> Value * { return Map.count(V) ? static_cast<Value *>(Map[V]) : V; };

  IRBuilder<> Build(L.Preheader->getTerminator());
  auto Guard = M.getOrInsertFunction("dh.plain.guard", FunctionType::get(Build.getInt1Ty(), true));
  Build.CreateCondBr(Build.CreateCall(Guard, Operands.getArrayRef()), Entry, L.Header)->setMetadata("dh.plain.choice", Mark);
  L.Preheader->back().eraseFromParent();
  Build.SetInsertPoint(Entry);
  Build.CreateBr(cast<BasicBlock>(Copy(L.Header)))->setMetadata("dh.plain", Mark);

  // Each edge of a conditional branch gets a block that counts it.
  struct Counter {
    uint64_t Branch, Taken;
    AllocaInst *Times;
  };
  SmallVector<Counter, 16> Counters;
  SmallVector<BasicBlock *, 4> Exits;
  for (auto [B, Copied] : zip(L.Blocks, Copies)) {
    Instruction *End = Copied->getTerminator();
    End->setMetadata("dh.plain", Mark);
    if (End->getNumSuccessors() != 2)
      continue;
    auto *Number = ConstantAsMetadata::get(ConstantInt::get(I64, ++Numbered));
    B->getTerminator()->setMetadata("dh.plain.branch", MDNode::get(C, {Number}));
    for (unsigned N = 0; N < 2; ++N) {
      BasicBlock *To = End->getSuccessor(N), *Edge = BasicBlock::Create(C, "", &F);
      AllocaInst *Times = IRBuilder<>(&F.getEntryBlock().front()).CreateAlloca(I64);
      Counters.push_back({Numbered, N == 0, Times});
      Build.SetInsertPoint(Entry->getTerminator());
      Build.CreateStore(Build.getInt64(0), Times);
      Build.SetInsertPoint(Edge);
      Build.CreateStore(Build.CreateAdd(Build.CreateLoad(I64, Times), Build.getInt64(1)), Times);
      Build.CreateBr(To)->setMetadata("dh.plain", Mark);
      End->setSuccessor(N, Edge);
      bool Leaves = !Inside.count(B->getTerminator()->getSuccessor(N));
      for (PHINode &Phi : To->phis()) {
        if (Leaves)
          Phi.addIncoming(Copy(Phi.getIncomingValueForBlock(B)), Edge);
        else
          Phi.setIncomingBlock(Phi.getBasicBlockIndex(Copied), Edge);
      }
      if (Leaves)
        Exits.push_back(Edge);
    }
  }
  auto Count = M.getOrInsertFunction("dh.plain.count", Build.getVoidTy(), I64, I64, I64);
  for (BasicBlock *Exit : Exits) {
    Build.SetInsertPoint(Exit->getTerminator());
    for (auto [Branch, Taken, Times] : Counters)
      Build.CreateCall(Count, {Build.getInt64(Branch), Build.getInt64(Taken), Build.CreateLoad(I64, Times)});
  }
}
} // namespace

// Gives each small loop without calls, atomics and volatile accesses a copy.
extern "C" void dh_copy_plain_loops(LLVMValueRef function) {
  Function &F = *unwrap<Function>(function);
  DominatorTree Dominators(F);
  LoopInfo Loops(Dominators);
  for (Loop *L : SmallVector<Loop *, 8>(Loops.begin(), Loops.end()))
    simplifyLoop(L, &Dominators, &Loops, nullptr, nullptr, nullptr, false);
  SmallVector<CopiedLoop, 8> Found;
  for (Loop *L : Loops) {
    formLCSSARecursively(*L, Dominators, &Loops, nullptr);
    findCopies(*L, Found);
  }
  uint64_t Numbered = 0;
  for (const CopiedLoop &L : Found)
    copyLoop(F, L, Numbered);
}
