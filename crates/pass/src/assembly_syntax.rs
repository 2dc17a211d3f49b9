//! A parser for the templates of x86-64 inline assembly, in AT&T and Intel syntax.
//!
//! Operands have no registers yet, so no assembler can read a template. The parser only has to find the memory operands of
//! each instruction. What it cannot read becomes [`AsmStatement::Unknown`] or [`AsmInstructionArgument::UnknownMemory`].

/// Stands for the `$$` of a template, which is a literal dollar sign.
const LITERAL_DOLLAR_MARKER: &str = "\u{1}";

/// The names of the first eight general-purpose registers, without their size prefix. `BYTE_REGISTER_NAMES` has the names of their byte forms.
const LEGACY_REGISTER_NAMES: [&str; 8] = ["ax", "cx", "dx", "bx", "sp", "bp", "si", "di"];
const BYTE_REGISTER_NAMES: [&str; 12] = [
    "al", "cl", "dl", "bl", "spl", "bpl", "sil", "dil", "ah", "ch", "dh", "bh",
];

const INSTRUCTION_PREFIXES: [&str; 11] = [
    "lock", "rep", "repe", "repz", "repne", "repnz", "xacquire", "xrelease", "notrack", "data16", "rex64",
];

/// Directives that emit no instructions, apart from padding.
const NON_EMITTING_DIRECTIVES: [&str; 17] = [
    ".align", ".balign", ".p2align", ".cfi_", ".type", ".size", ".weak", ".hidden", ".globl", ".global", ".symver",
    ".set", ".equ", ".loc", ".file", ".if", ".e",
];

/// The instructions that inline assembly commonly writes as raw `.byte` sequences, each with its mnemonic. An instruction prefix by itself
/// counts as `nop`.
const MNEMONICS_OF_BYTE_SEQUENCES: [(&[u8], &str); 13] = [
    (&[0x0f, 0x31], "rdtsc"),
    (&[0x0f, 0x01, 0xf9], "rdtscp"),
    (&[0x0f, 0x01, 0xd0], "xgetbv"),
    (&[0x0f, 0xa2], "cpuid"),
    (&[0x0f, 0xae, 0xf0], "mfence"),
    (&[0x0f, 0xc7, 0xf0], "rdrand"),
    (&[0x48, 0x0f, 0xc7, 0xf0], "rdrand"),
    (&[0xf3, 0x90], "pause"),
    (&[0x0f, 0x0b], "ud2"),
    (&[0xcc], "int3"),
    (&[0x90], "nop"),
    (&[0xf2], "nop"),
    (&[0xf3], "nop"),
];

/// A register that an assembly template names directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AsmRegister {
    /// The register's number, if it is a general-purpose register.
    pub number: Option<u8>,
    /// The register's size in bytes.
    pub size: u32,
}

/// One factor of a product in the address expression of an assembly memory operand: a number, an operand placeholder or a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsmAddressFactor {
    Number(i64),
    /// The operand with this number.
    Operand(usize),
    Register(AsmRegister),
}

/// An argument of an instruction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AsmInstructionArgument {
    /// A placeholder for an operand of the assembly statement: its number, and its modifier such as the `k` in `${1:k}`.
    Operand(usize, Option<char>),
    Register(AsmRegister),
    Immediate(Option<i64>),
    /// A memory operand whose address is a sum of products of factors.
    Memory(Vec<Vec<AsmAddressFactor>>),
    /// A memory operand in the `fs` or `gs` segment.
    ThreadLocal,
    /// A symbol, or an address that the parser does not understand.
    UnknownMemory,
}

/// An instruction, with its destination first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AsmInstruction {
    pub mnemonic: String,
    pub is_locked: bool,
    pub arguments: Vec<AsmInstructionArgument>,
    /// The operand size in bytes, if Intel syntax gives it with `ptr`, as in `dword ptr`.
    pub size: Option<u32>,
    /// The arguments as they are written.
    pub argument_text: String,
}

/// One parsed statement of an inline assembly template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AsmStatement {
    Label(String),
    Instruction(AsmInstruction),
    /// Bytes or a macro that may be any instruction.
    Unknown,
}

/// Parses an inline assembly template into its statements.
pub fn parse(template: &str, is_intel: bool) -> Vec<AsmStatement> {
    let mut parser = AsmTemplateParser {
        is_intel,
        ..AsmTemplateParser::default()
    };
    for line in expand_template_escapes(template, is_intel).lines() {
        let code = line.split('#').next().and_then(|code| code.split("//").next());
        code.unwrap_or_default()
            .split(';')
            .for_each(|part| parser.parse_statement(part));
    }
    parser.statements
}

/// Resolves the escapes of a template, and removes block comments.
fn expand_template_escapes(template: &str, is_intel: bool) -> String {
    let mut text = template.replace("$$", LITERAL_DOLLAR_MARKER).replace("${:uid}", "0");
    text = text.replace("${:comment}", "#").replace("${:private}", ".L");
    while let Some((before, (choices, after))) = split_at_delimiter_pair(&text, "$(", "$)") {
        let choice = choices.split("$|").nth(is_intel.into()).unwrap_or_default();
        text = format!("{before}{choice}{after}");
    }
    while let Some((before, (_, after))) = split_at_delimiter_pair(&text, "/*", "*/") {
        text = format!("{before} {after}");
    }
    text
}

fn split_at_delimiter_pair<'a>(text: &'a str, open: &str, close: &str) -> Option<(&'a str, (&'a str, &'a str))> {
    let (before, rest) = text.split_once(open)?;
    Some((before, rest.split_once(close)?))
}

#[derive(Default)]
struct AsmTemplateParser {
    statements: Vec<AsmStatement>,
    is_intel: bool,
    /// A `lock` prefix has been read, and applies to the next instruction.
    is_locked: bool,
    /// The number of sections that were entered and not left.
    section_depth: u32,
}

impl AsmTemplateParser {
    fn parse_statement(&mut self, mut part: &str) {
        while let Some((label, rest)) = part.split_once(':').filter(|(label, _)| is_label_name(label.trim())) {
            self.statements.push(AsmStatement::Label(label.trim().into()));
            part = rest;
        }
        let part = part.trim();
        let (word, rest) = part.split_once(char::is_whitespace).unwrap_or((part, ""));
        match word.to_ascii_lowercase() {
            word if word.is_empty() => {}
            word if word.starts_with('.') => self.parse_directive(&word, rest),
            word if INSTRUCTION_PREFIXES.contains(&word.as_str()) || word.starts_with('{') => {
                self.is_locked |= word == "lock";
                self.parse_statement(rest);
            }
            word => self.parse_instruction(word, rest.trim()),
        }
    }

    fn parse_directive(&mut self, name: &str, rest: &str) {
        match name {
            ".intel_syntax" | ".att_syntax" => self.is_intel = name == ".intel_syntax",
            ".section" | ".pushsection" => self.section_depth += 1,
            ".previous" | ".popsection" => self.section_depth = self.section_depth.saturating_sub(1),
            // Tables in other sections, such as those of trace points, are not executed.
            _ if self.section_depth > 0 || NON_EMITTING_DIRECTIVES.iter().any(|start| name.starts_with(start)) => {}
            _ => {
                let bytes: Option<Vec<u8>> = rest
                    .split(',')
                    .map(|byte| parse_integer_literal(byte)?.try_into().ok())
                    .collect();
                let is_same = |(known, _): &&(&[u8], &str)| name == ".byte" && Some(*known) == bytes.as_deref();
                match MNEMONICS_OF_BYTE_SEQUENCES.iter().find(is_same) {
                    Some((_, mnemonic)) => self.parse_instruction((*mnemonic).into(), ""),
                    None => self.statements.push(AsmStatement::Unknown),
                }
            }
        }
    }

    fn parse_instruction(&mut self, mnemonic: String, text: &str) {
        if !mnemonic.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return self.statements.push(AsmStatement::Unknown);
        }
        let mut instruction = AsmInstruction {
            mnemonic,
            is_locked: std::mem::take(&mut self.is_locked),
            argument_text: text.into(),
            ..AsmInstruction::default()
        };
        for argument in split_arguments(text) {
            if self.is_intel {
                let (size, argument) = split_ptr_size_prefix(argument);
                instruction.size = instruction.size.or(size);
                instruction.arguments.push(parse_intel_argument(argument));
            } else {
                instruction.arguments.insert(0, parse_att_argument(argument));
            }
        }
        self.statements.push(AsmStatement::Instruction(instruction));
    }
}

fn is_label_name(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.');
    !text.is_empty() && text.bytes().all(is_part)
}

/// Splits the argument list of an assembly instruction at the commas that are outside of parentheses.
fn split_arguments(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let is_separator = move |c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ',' && depth == 0
    };
    text.split(is_separator).map(str::trim).filter(|part| !part.is_empty())
}

fn split_ptr_size_prefix(argument: &str) -> (Option<u32>, &str) {
    const INTEL_SIZE_KEYWORDS: [&str; 7] = ["byte", "word", "dword", "qword", "xmmword", "ymmword", "zmmword"];
    let Some(at) = argument.to_ascii_lowercase().find(" ptr") else {
        return (None, argument);
    };
    let name = argument[..at].trim();
    let power = INTEL_SIZE_KEYWORDS
        .iter()
        .position(|size| size.eq_ignore_ascii_case(name));
    (power.map(|power| 1 << power), argument[at + " ptr".len()..].trim())
}

fn parse_att_argument(text: &str) -> AsmInstructionArgument {
    if let Some(value) = text.strip_prefix(LITERAL_DOLLAR_MARKER) {
        return AsmInstructionArgument::Immediate(parse_integer_literal(value));
    }
    if let Some(simple) = parse_placeholder_or_register(text).filter(|_| text.starts_with(['%', '$'])) {
        return simple;
    }
    let parts = text.strip_suffix(')').and_then(|text| text.rsplit_once('('));
    let (displacement, registers) = parts.unwrap_or((text, ""));
    let mut registers = registers.split(',');
    let (base, index, scale) = (registers.next(), registers.next(), registers.next());
    let index = index.map(|index| format!("{index}*{}", scale.unwrap_or("1")));
    parse_memory_address(&[displacement, base.unwrap_or_default(), &index.unwrap_or_default()].join("+"))
}

fn parse_intel_argument(text: &str) -> AsmInstructionArgument {
    match (parse_placeholder_or_register(text), parse_integer_literal(text)) {
        (Some(simple), _) => simple,
        (_, Some(value)) => AsmInstructionArgument::Immediate(Some(value)),
        _ => parse_memory_address(&text.replace(['[', ']'], "+")),
    }
}

fn parse_placeholder_or_register(text: &str) -> Option<AsmInstructionArgument> {
    let operand =
        parse_operand_placeholder(text).map(|(number, modifier)| AsmInstructionArgument::Operand(number, modifier));
    operand.or_else(|| register(text).map(AsmInstructionArgument::Register))
}

fn parse_memory_address(sum: &str) -> AsmInstructionArgument {
    let lower = sum.to_ascii_lowercase();
    if lower.contains("fs:") || lower.contains("gs:") {
        return AsmInstructionArgument::ThreadLocal;
    }
    let factor = |text: &str| match parse_placeholder_or_register(text.trim()) {
        Some(AsmInstructionArgument::Operand(number, None | Some('q' | 'c' | 'P'))) => {
            Some(AsmAddressFactor::Operand(number))
        }
        Some(AsmInstructionArgument::Register(register)) => Some(AsmAddressFactor::Register(register)),
        _ => parse_integer_literal(text).map(AsmAddressFactor::Number),
    };
    let sum = sum.replace('-', "+-1*");
    let products = sum.split('+').filter(|product| !product.trim().is_empty());
    let products: Option<_> = products.map(|p| p.split('*').map(factor).collect()).collect();
    products.map_or(AsmInstructionArgument::UnknownMemory, AsmInstructionArgument::Memory)
}

/// Parses an operand placeholder (`$1`, `${1}` or `${1:k}`) into the operand's number and its modifier.
fn parse_operand_placeholder(text: &str) -> Option<(usize, Option<char>)> {
    let text = text.strip_prefix('$')?;
    let text = text.strip_prefix('{').map_or(Some(text), |t| t.strip_suffix('}'))?;
    let (number, modifier) = text.split_once(':').unwrap_or((text, ""));
    (modifier.len() <= 1).then_some((number.parse().ok()?, modifier.chars().next()))
}

fn parse_integer_literal(text: &str) -> Option<i64> {
    let text = text.trim();
    match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None if text.starts_with('0') => i64::from_str_radix(text, 8).ok(),
        None => text.parse().ok(),
    }
}

/// The register with this name.
pub fn register(name: &str) -> Option<AsmRegister> {
    let name = name.strip_prefix('%').unwrap_or(name).to_ascii_lowercase();
    let general = |number: usize, size| AsmRegister {
        number: Some(number as u8),
        size,
    };
    let legacy = |(prefix, size)| {
        Some((
            LEGACY_REGISTER_NAMES
                .iter()
                .position(|r| Some(*r) == name.strip_prefix(prefix))?,
            size,
        ))
    };
    let numbered = |(suffix, size)| {
        let number = name.strip_prefix('r')?.strip_suffix(suffix)?.parse().ok()?;
        (8..16).contains(&number).then_some((number, size))
    };
    let byte = BYTE_REGISTER_NAMES
        .iter()
        .position(|known| *known == name)
        .map(|n| (n % 8, 1));
    let found = [("r", 8), ("e", 4), ("", 2)].into_iter().find_map(legacy).or(byte);
    let found = found.or_else(|| [("", 8), ("d", 4), ("w", 2), ("b", 1)].into_iter().find_map(numbered));
    let other = |(prefix, size): (&str, u32)| {
        let index = name.strip_prefix(prefix)?.trim_matches(['(', ')']);
        let is_index = index.bytes().all(|byte| byte.is_ascii_digit());
        is_index.then_some(AsmRegister { number: None, size })
    };
    let others = [("xmm", 16), ("ymm", 32), ("zmm", 64), ("mm", 8), ("k", 8), ("st", 10)];
    let found = found.map(|(number, size)| general(number, size));
    found.or_else(|| others.into_iter().find_map(other))
}
