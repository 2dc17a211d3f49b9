// Finds the functions that a program exempts from race detection, as it would for ThreadSanitizer.
//
// With -fsanitize=thread the front end has decided: it gives all other functions the attribute `sanitize_thread`. Without
// that option, which would change `__has_feature`, the driver asks for sanitizer metadata. That makes the front end mark
// `no_sanitize("thread")`, and the ignorelists are evaluated here. Neither option's own pass may then change the code.
#include "shim.h"
#include "llvm/IR/DebugInfoMetadata.h"
#include "llvm/IR/Module.h"
#include "llvm/IR/PassInstrumentation.h"
#include "llvm/Support/CommandLine.h"
#include "llvm/Support/SpecialCaseList.h"
#include "llvm/Support/VirtualFileSystem.h"

using namespace llvm;

static cl::opt<bool> SanitizeThread("deadheat-sanitize-thread", cl::Hidden,
                                    cl::desc("the front end ran with -fsanitize=thread"));
static cl::list<std::string> Ignorelists("deadheat-ignorelist", cl::Hidden, cl::desc("a sanitizer special case list"));

// The attribute of an exempt function. The front end uses the same name.
static constexpr StringRef Exempt = "no_sanitize_thread";

// The attribute of a function that is exempt although the program has not asked for that.
static constexpr StringRef OfLibrary = "deadheat.library";

// Whether a function of the C++ standard library has accesses that race in uses which the standard allows.
static bool racesInCorrectUse(StringRef Name) {
  static constexpr StringRef Starts[] = {
      // libstdc++: a cache in the locale that all threads share; the pointer of `atomic<shared_ptr>`, whose lock is released with
      // relaxed order; a stream's fill character, which is set when it is first read.
      "_ZNKSt5ctypeIcE6narrowEcc", "_ZNKSt10_Sp_atomicI", "_ZNSt10_Sp_atomicI", "_ZNKSt9basic_iosIcSt11char_traitsIcEE4fillEv",
      // libc++: each output to `cout` resets its width, and may set its fill character.
      "_ZNSt3__18ios_base5width", "_ZNKSt3__19basic_iosIcNS_11char_traitsIcEEE4fill", "_ZNSt3__111_FillHelperI",
      "_ZNSt3__118_SentinelValueFillI"};
  return any_of(Starts, [&](StringRef Start) { return Name.starts_with(Start); });
}

static bool isListed(const SpecialCaseList &List, const Function &F) {
  auto Has = [&](StringRef Prefix, StringRef Name) {
    return List.inSectionBlame("thread", Prefix, Name) > List.inSectionBlame("thread", Prefix, Name, "sanitize");
  };
  StringRef MainFile = F.getParent()->getSourceFileName();
  if (Has("fun", F.getName()) || Has("mainfile", MainFile))
    return true;
  const DISubprogram *Source = F.getSubprogram();
  if (!Source)
    return Has("src", MainFile);
  // Debug information splits an absolute path into a directory and the rest.
  StringRef File = Source->getFilename();
  bool WasAbsolute = MainFile.starts_with("/") && !File.starts_with("/");
  std::string Absolute = (Source->getDirectory() + "/" + File).str();
  if (WasAbsolute && Absolute == MainFile)
    return Has("src", MainFile);
  return Has("src", File) || (!File.starts_with("/") && File != MainFile && Has("src", Absolute));
}

static void markExemptFunctions(Module &M) {
  std::unique_ptr<SpecialCaseList> List;
  if (!Ignorelists.empty()) {
    std::string Error;
    List = SpecialCaseList::create({Ignorelists.begin(), Ignorelists.end()}, *vfs::getRealFileSystem(), Error);
    if (!List)
      M.getContext().emitError(Error);
  }
  for (Function &F : M) {
    if (F.isDeclaration())
      continue;
    bool IsLeftOut = SanitizeThread ? !F.hasFnAttribute(Attribute::SanitizeThread) : List && isListed(*List, F);
    if (IsLeftOut || F.hasFnAttribute(Attribute::DisableSanitizerInstrumentation))
      F.addFnAttr(Exempt);
    else if (racesInCorrectUse(F.getName())) {
      F.addFnAttr(Exempt);
      F.addFnAttr(OfLibrary);
    }
  }
}

// Leaves no work for the passes of the two options. LLVM does not let a plugin skip them.
static void disarmSanitizerPass(StringRef Pass, Any IR) {
  if (Pass != "ModuleThreadSanitizerPass" && Pass != "SanitizerBinaryMetadataPass")
    return;
  auto *Unit = any_cast<const Module *>(&IR);
  if (!Unit)
    return;
  Module &M = const_cast<Module &>(**Unit);
  // A constructor that is declared already is neither defined nor registered.
  M.getOrInsertFunction("tsan.module_ctor", Type::getVoidTy(M.getContext()));
  for (Function &F : M)
    if (!F.isDeclaration())
      F.addFnAttr(Attribute::DisableSanitizerInstrumentation);
}

extern "C" int dh_is_exempt(LLVMValueRef function) { return unwrap<Function>(function)->hasFnAttribute(Exempt); }

extern "C" int dh_is_exempt_in_library(LLVMValueRef function) { return unwrap<Function>(function)->hasFnAttribute(OfLibrary); }

extern "C" int dh_has_sanitize_thread() { return SanitizeThread; }
