// A program that compiles one module of bitcode with the pass, as `clang -x ir -c -fPIC` would. `host.c` runs it with the LLVM
// library of a Rust toolchain, so that Rust needs no clang of that version.
//
// It takes clang's options -fpass-plugin=FILE, -mllvm OPTION, -O0, -O1, -fvectorize and -o FILE, and ignores all others. The
// last other word is the input. Each function and each variable gets a section of its own.
#include "llvm-c/BitReader.h"
#include "llvm-c/Core.h"
#include "llvm-c/Target.h"
#include "llvm-c/TargetMachine.h"
#include "llvm/IR/Module.h"
#include "llvm/Passes/PassBuilder.h"
#include "llvm/Passes/StandardInstrumentations.h"
#include "llvm/Support/CommandLine.h"
#include "llvm/Target/TargetMachine.h"
#if LLVM_VERSION_MAJOR >= 22
#include "llvm/Plugins/PassPlugin.h"
#else
#include "llvm/Passes/PassPlugin.h"
#endif

using namespace llvm;

namespace {
struct Request {
  std::string Plugin, Input, Output;
  bool Optimises = true, Vectorises = false;
  std::vector<const char *> Options;
};

Request parse(int Count, char **Words) {
  Request R;
  R.Options.push_back(Words[0]);
  for (int At = 1; At < Count; At++) {
    StringRef Word = Words[At];
    if (Word.consume_front("-fpass-plugin="))
      R.Plugin = Word;
    else if (Word == "-mllvm" && At + 1 < Count)
      R.Options.push_back(Words[++At]);
    else if (Word == "-o" && At + 1 < Count)
      R.Output = Words[++At];
    else if (Word == "-O0" || Word == "-O1")
      R.Optimises = Word == "-O1";
    else if (Word == "-fvectorize")
      R.Vectorises = true;
    else if (!Word.starts_with("-"))
      R.Input = Word;
  }
  return R;
}

void optimise(Module &M, TargetMachine &Machine, PassPlugin &Plugin, const Request &R) {
  PipelineTuningOptions Tuning;
  Tuning.LoopUnrolling = Tuning.LoopInterleaving = Tuning.SLPVectorization = false;
  Tuning.LoopVectorization = R.Vectorises;
  LoopAnalysisManager Loops;
  FunctionAnalysisManager Functions;
  CGSCCAnalysisManager Components;
  ModuleAnalysisManager Modules;
  PassInstrumentationCallbacks Callbacks;
  StandardInstrumentations Standard(M.getContext(), /*DebugLogging=*/false);
  Standard.registerCallbacks(Callbacks, &Modules);
  PassBuilder Builder(&Machine, Tuning, std::nullopt, &Callbacks);
  Plugin.registerPassBuilderCallbacks(Builder);
  Builder.registerModuleAnalyses(Modules);
  Builder.registerCGSCCAnalyses(Components);
  Builder.registerFunctionAnalyses(Functions);
  Builder.registerLoopAnalyses(Loops);
  Builder.crossRegisterProxies(Loops, Functions, Components, Modules);
  auto Passes = R.Optimises ? Builder.buildPerModuleDefaultPipeline(OptimizationLevel::O1)
                            : Builder.buildO0DefaultPipeline(OptimizationLevel::O0);
  Passes.run(M, Modules);
}

int fail(const Twine &Message) {
  errs() << Message << "\n";
  return 1;
}
} // namespace

__attribute__((visibility("default"))) int main(int Count, char **Words) {
  Request R = parse(Count, Words);
  LLVMInitializeX86TargetInfo();
  LLVMInitializeX86Target();
  LLVMInitializeX86TargetMC();
  LLVMInitializeX86AsmPrinter();
  LLVMInitializeX86AsmParser();
  // The plugin adds options, so it is loaded before they are read.
  auto Plugin = PassPlugin::Load(R.Plugin);
  if (!Plugin)
    return fail(toString(Plugin.takeError()));
  cl::ParseCommandLineOptions(R.Options.size(), R.Options.data());

  LLVMMemoryBufferRef Bitcode;
  LLVMModuleRef Parsed;
  LLVMTargetRef Target;
  char *Error = nullptr;
  if (LLVMCreateMemoryBufferWithContentsOfFile(R.Input.c_str(), &Bitcode, &Error))
    return fail(R.Input + ": " + Error);
  if (LLVMParseBitcodeInContext2(LLVMContextCreate(), Bitcode, &Parsed))
    return fail(R.Input + " is no bitcode that this LLVM reads");
  if (LLVMGetTargetFromTriple(LLVMGetTarget(Parsed), &Target, &Error))
    return fail(Error);
  auto Level = R.Optimises ? LLVMCodeGenLevelLess : LLVMCodeGenLevelNone;
  auto Handle = LLVMCreateTargetMachine(Target, LLVMGetTarget(Parsed), "x86-64", "", Level, LLVMRelocPIC, LLVMCodeModelDefault);
  auto &Machine = *reinterpret_cast<TargetMachine *>(Handle);
  Machine.Options.FunctionSections = Machine.Options.DataSections = Machine.Options.UseInitArray = true;
  optimise(*unwrap(Parsed), Machine, *Plugin, R);
  return LLVMTargetMachineEmitToFile(Handle, Parsed, R.Output.c_str(), LLVMObjectFile, &Error) ? fail(Error) : 0;
}
