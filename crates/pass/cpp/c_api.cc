// LLVM 22's C API on other versions of LLVM, so that the Rust code is compiled once for all of them.
// The pass and the lowering worker are linked with this file and with `--wrap` for the functions below.
#include "llvm-c/Core.h"
#include "llvm/Config/llvm-config.h"
#include "llvm/IR/Instructions.h"
#include "llvm/IR/Module.h"

extern "C" {
unsigned __real_LLVMGetInstructionOpcode(LLVMValueRef);
unsigned __real_LLVMGetTypeKind(LLVMTypeRef);
unsigned __real_LLVMGetAtomicRMWBinOp(LLVMValueRef);

unsigned __wrap_LLVMGetInstructionOpcode(LLVMValueRef Instruction) {
  unsigned Opcode = __real_LLVMGetInstructionOpcode(Instruction);
#if LLVM_VERSION_MAJOR >= 23
  constexpr unsigned Branch = 2;
  if (Opcode == LLVMCondBr || Opcode == LLVMUncondBr)
    return Branch;
#endif
  return Opcode;
}

// Newer kinds of types are treated as opaque ones.
unsigned __wrap_LLVMGetTypeKind(LLVMTypeRef Type) {
  return std::min<unsigned>(__real_LLVMGetTypeKind(Type), LLVMTargetExtTypeKind);
}

// Only integer operations are told apart, and the newer ones are on floating-point numbers.
unsigned __wrap_LLVMGetAtomicRMWBinOp(LLVMValueRef Instruction) {
  return std::min<unsigned>(__real_LLVMGetAtomicRMWBinOp(Instruction), LLVMAtomicRMWBinOpUDecWrap);
}

// From LLVM 23 on, the assembly of a module is a list, and the real function aborts if that has several parts.
// The text is valid until the next call.
const char *__wrap_LLVMGetModuleInlineAsm(LLVMModuleRef Module, size_t *Length) {
  static thread_local std::string Text;
#if LLVM_VERSION_MAJOR >= 23
  Text.clear();
  for (const auto &Fragment : llvm::unwrap(Module)->getModuleInlineAsm())
    Text += Fragment.Asm;
#else
  Text = llvm::unwrap(Module)->getModuleInlineAsm();
#endif
  *Length = Text.size();
  return Text.c_str();
}

#if LLVM_VERSION_MAJOR < 21
LLVMBool LLVMIsAtomic(LLVMValueRef Instruction) { return llvm::unwrap<llvm::Instruction>(Instruction)->isAtomic(); }
#endif

#if LLVM_VERSION_MAJOR < 22
LLVMValueRef LLVMGetSwitchCaseValue(LLVMValueRef Switch, unsigned Successor) {
  return LLVMGetOperand(Switch, 2 * Successor);
}
#endif
}
