// Registration of the two passes, and compression by the host compiler's own LLVM.
#include "shim.h"
#include "llvm/IR/InstIterator.h"
#include "llvm/IR/IntrinsicInst.h"
#include "llvm/IR/Module.h"
#include "llvm/IR/PassInstrumentation.h"
#include "llvm/IR/PassManager.h"
#include "llvm/Passes/PassBuilder.h"
#if LLVM_VERSION_MAJOR >= 22
#include "llvm/Plugins/PassPlugin.h"
#else
#include "llvm/Passes/PassPlugin.h"
#endif
#include "llvm/Support/CommandLine.h"
#include "llvm/Support/Compression.h"
#include <cstring>
#include <mutex>

using namespace llvm;

// An option, so that the command line alone says what the object holds; the plugin is loaded with `-Xclang -load` too
// where it is given, since options are read before pass plugins are.
static cl::opt<bool> BitcodeOnly("deadheat-bitcode-only", cl::Hidden,
                                 cl::desc("keep the front end's bitcode and change nothing else"));
static cl::opt<bool> NoDebugValues("deadheat-no-debug-values", cl::Hidden,
                                   cl::desc("no debug information for variables in registers"));

namespace {
constexpr StringRef FrontEndLoad = "deadheat.load", MaskedLoad = "deadheat.masked";

// Marks the loads that the front end made. What promotes memory to registers reads it before a loop, with neither
// the marks nor the types nor the places of the loads for which it stands.
void markLoads(Module &M) {
  MDNode *Mark = MDNode::get(M.getContext(), {});
  for (Function &F : M)
    for (Instruction &I : instructions(F))
      if (isa<LoadInst>(I) && !I.hasMetadataOtherThanDebugLoc())
        I.setMetadata(FrontEndLoad, Mark);
}

void unmarkLoads(Module &M) {
  for (Function &F : M)
    for (Instruction &I : instructions(F)) {
      I.setMetadata(FrontEndLoad, nullptr);
      I.setMetadata(MaskedLoad, nullptr);
    }
}

// Marks the masked loads of vectorisation. Where memory is known to exist they become loads of all lanes, which keep
// the mark.
void markMasked(StringRef Pass, Any IR, const PreservedAnalyses &) {
  if (Pass != "LoopVectorizePass" && Pass != "SLPVectorizerPass")
    return;
  auto *F = any_cast<const Function *>(&IR);
  if (!F)
    return;
  MDNode *Mark = MDNode::get((*F)->getContext(), {});
  for (Instruction &I : instructions(const_cast<Function &>(**F)))
    if (auto *Call = dyn_cast<IntrinsicInst>(&I); Call && Call->getIntrinsicID() == Intrinsic::masked_load)
      Call->setMetadata(MaskedLoad, Mark);
}

// Sets an option of LLVM to false, if this version has it.
void switchOff(StringRef Name) {
  auto &Options = cl::getRegisteredOptions();
  if (auto Option = Options.find(Name); Option != Options.end())
    Option->second->addOccurrence(0, Name, "false", /*MultiArg=*/true);
}

// What no attribute of a function forbids, and whose reads nothing tells from the program's own afterwards:
// - vectorised, a loop that may be left early reads elements behind the one at which it is left;
// - a value that a loop loads and one of its branches may change is loaded again at the end of that branch, also
//   where the loop ends then (a lock that the branch gave back, say, is no longer held).
void forbidReads() {
  switchOff("enable-early-exit-vectorization");
  switchOff("enable-load-in-loop-pre");
}

// A callee's load that it makes on some paths only would be made by its callers in any case.
// The first load of a value that a loop carries would move before the loop, where it looks invented and proves nothing.
bool mayRun(StringRef Pass, Any) { return Pass != "ArgumentPromotionPass" && Pass != "LoopLoadEliminationPass"; }

// Both must run on optnone functions and at -O0: hence isRequired.
struct KeepBitcode : PassInfoMixin<KeepBitcode> {
  PreservedAnalyses run(Module &M, ModuleAnalysisManager &) {
    if (!BitcodeOnly)
      expandSanitizerCalls(M);
    if (dh_symbolic())
      dh_concolic(wrap(&M));
    else
      dh_keep_bitcode(wrap(&M));
    if (BitcodeOnly)
      return PreservedAnalyses::all();
    fenceSyncBuiltins(M);
    markExemptFunctions(M);
    for_each(M, reportRustBlocks);
    hideRustThreadTable(M);
    for_each(M, reportSuspensions);
    for_each(M, callPythonMutex);
    // A load that the optimiser hoists above its condition is a race that the program does not have. This
    // attribute is how LLVM is told not to invent memory accesses; it is taken off again below. Exempt functions
    // do not get it, which also keeps the inliner from mixing their code with that of others.
    for (Function &F : M)
      if (F.hasFnAttribute(Exempt))
        F.removeFnAttr(Attribute::SanitizeThread);
      else if (!F.isDeclaration())
        F.addFnAttr(Attribute::SanitizeThread);
    markLoads(M);
    if (NoDebugValues)
      for_each(M, dropDebugValues);
    return PreservedAnalyses::none();
  }
  static bool isRequired() { return true; }
};
struct Instrument : PassInfoMixin<Instrument> {
  PreservedAnalyses run(Module &M, ModuleAnalysisManager &) {
    if (BitcodeOnly) {
      dh_write_bitcode(wrap(&M));
      return PreservedAnalyses::all();
    }
    for (Function &F : M)
      F.removeFnAttr(Attribute::SanitizeThread);
    if (NoDebugValues)
      for_each(M, dropDebugValues);
    // A module has its unit row once it is instrumented, and never gets one on another target.
    auto IsInstrumented = [&] { return M.getNamedGlobal("dh_unit") != nullptr; };
    std::optional<Footprint> Hashes;
    if (!IsInstrumented() && !dh_symbolic())
      Hashes.emplace(M);
    dh_instrument(wrap(&M));
    if (Hashes && IsInstrumented())
      Hashes->write();
    unmarkLoads(M);
    return PreservedAnalyses::none();
  }
  static bool isRequired() { return true; }
};
} // namespace

// Whether a load was a masked one.
extern "C" int dh_was_masked(LLVMValueRef load) { return unwrap<Instruction>(load)->getMetadata(MaskedLoad) != nullptr; }

static void registerPasses(PassBuilder &PB) {
  static std::once_flag Once; // backends of one link register side by side
  std::call_once(Once, [] {
    forbidReads();
    // This analysis tracks every register of every block, even where no variable is in one.
    if (NoDebugValues)
      switchOff("experimental-debug-variable-locations");
  });
  if (auto *Callbacks = PB.getPassInstrumentationCallbacks()) {
    Callbacks->registerAfterPassCallback(markMasked);
    Callbacks->registerShouldRunOptionalPassCallback(mayRun);
    if (!BitcodeOnly)
      Callbacks->registerBeforeNonSkippedPassCallback(disarmSanitizerPass);
  }
  PB.registerPipelineStartEPCallback([](ModulePassManager &MPM, OptimizationLevel) { MPM.addPass(KeepBitcode()); });
  PB.registerOptimizerLastEPCallback(
      [](ModulePassManager &MPM, auto...) { MPM.addPass(Instrument()); });
}

// Writes the plugin's description, whose layout depends on the version of LLVM.
extern "C" void dh_describe_plugin(void *info, const char *version) {
  new (info) PassPluginLibraryInfo{LLVM_PLUGIN_API_VERSION, "deadheat", version, registerPasses};
}

// Compresses with zstd into `output`; 0 if this LLVM has no zstd or the result does not fit.
extern "C" size_t dh_compress(const uint8_t *input, size_t length, uint8_t *output, size_t capacity) {
  if (!compression::zstd::isAvailable())
    return 0;
  SmallVector<uint8_t, 0> Out;
  compression::zstd::compress(ArrayRef<uint8_t>(input, length), Out, 1);
  if (Out.size() > capacity)
    return 0;
  memcpy(output, Out.data(), Out.size());
  return Out.size();
}
