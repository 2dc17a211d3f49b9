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

extern "C" int dh_has_sanitize_thread() { return SanitizeThread; }
