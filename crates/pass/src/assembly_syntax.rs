//! A parser for the templates of x86-64 inline assembly, in AT&T and Intel syntax.
//!
//! Operands have no registers yet, so no assembler can read a template. The parser only has to find the memory operands of
//! each instruction. What it cannot read becomes [`Statement::Unknown`] or [`Argument::UnknownMemory`].

/// Stands for the `$$` of a template, which is a literal dollar sign.
const DOLLAR: &str = "\u{1}";

/// The names of the first eight general-purpose registers, without their size prefix. `BYTES` has the names of their byte forms.
const LEGACY: [&str; 8] = ["ax", "cx", "dx", "bx", "sp", "bp", "si", "di"];
const BYTES: [&str; 12] = [
    "al", "cl", "dl", "bl", "spl", "bpl", "sil", "dil", "ah", "ch", "dh", "bh",
];

const PREFIXES: [&str; 11] = [
    "lock", "rep", "repe", "repz", "repne", "repnz", "xacquire", "xrelease", "notrack", "data16", "rex64",
];

/// Directives that emit no instructions, apart from padding.
const SILENT_DIRECTIVES: [&str; 17] = [
    ".align", ".balign", ".p2align", ".cfi_", ".type", ".size", ".weak", ".hidden", ".globl", ".global", ".symver",
    ".set", ".equ", ".loc", ".file", ".if", ".e",
];

/// Instructions that are commonly written as bytes. A prefix alone counts as `nop`.
const ENCODED: [(&[u8], &str); 13] = [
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
pub struct Register {
    /// The register's number, if it is a general-purpose register.
    pub number: Option<u8>,
    /// The register's size in bytes.
    pub size: u32,
}

/// A factor in an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Factor {
    Number(i64),
    /// The operand with this number.
    Operand(usize),
    Register(Register),
}

/// An argument of an instruction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A placeholder for an operand of the assembly statement: its number, and its modifier such as the `k` in `${1:k}`.
    Operand(usize, Option<char>),
    Register(Register),
    Immediate(Option<i64>),
    /// A memory operand whose address is a sum of products of factors.
    Memory(Vec<Vec<Factor>>),
    /// A memory operand in the `fs` or `gs` segment.
    ThreadLocal,
    /// A symbol, or an address that the parser does not understand.
    UnknownMemory,
}

/// An instruction, with its destination first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Instruction {
    pub mnemonic: String,
    pub is_locked: bool,
    pub arguments: Vec<Argument>,
    /// The size that Intel syntax gives with `ptr`.
    pub size: Option<u32>,
    /// The arguments as they are written.
    pub text: String,
}

/// One parsed statement of an inline assembly template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    Label(String),
    Instruction(Instruction),
    /// Bytes or a macro that may be any instruction.
    Unknown,
}

/// Parses an inline assembly template into its statements.
pub fn parse(template: &str, is_intel: bool) -> Vec<Statement> {
    let mut parser = Parser {
        is_intel,
        ..Parser::default()
    };
    for line in expand(template, is_intel).lines() {
        let code = line.split('#').next().and_then(|code| code.split("//").next());
        code.unwrap_or_default().split(';').for_each(|part| parser.part(part));
    }
    parser.statements
}

/// Resolves the escapes of a template, and removes block comments.
fn expand(template: &str, is_intel: bool) -> String {
    let mut text = template.replace("$$", DOLLAR).replace("${:uid}", "0");
    text = text.replace("${:comment}", "#").replace("${:private}", ".L");
    while let Some((before, (choices, after))) = split_around(&text, "$(", "$)") {
        let choice = choices.split("$|").nth(is_intel.into()).unwrap_or_default();
        text = format!("{before}{choice}{after}");
    }
    while let Some((before, (_, after))) = split_around(&text, "/*", "*/") {
        text = format!("{before} {after}");
    }
    text
}

fn split_around<'a>(text: &'a str, open: &str, close: &str) -> Option<(&'a str, (&'a str, &'a str))> {
    let (before, rest) = text.split_once(open)?;
    Some((before, rest.split_once(close)?))
}

#[derive(Default)]
struct Parser {
    statements: Vec<Statement>,
    is_intel: bool,
    /// A `lock` prefix has been read, and applies to the next instruction.
    is_locked: bool,
    /// The number of sections that were entered and not left.
    sections: u32,
}

impl Parser {
    fn part(&mut self, mut part: &str) {
        while let Some((label, rest)) = part.split_once(':').filter(|(label, _)| is_name(label.trim())) {
            self.statements.push(Statement::Label(label.trim().into()));
            part = rest;
        }
        let part = part.trim();
        let (word, rest) = part.split_once(char::is_whitespace).unwrap_or((part, ""));
        match word.to_ascii_lowercase() {
            word if word.is_empty() => {}
            word if word.starts_with('.') => self.directive(&word, rest),
            word if PREFIXES.contains(&word.as_str()) || word.starts_with('{') => {
                self.is_locked |= word == "lock";
                self.part(rest);
            }
            word => self.instruction(word, rest.trim()),
        }
    }

    fn directive(&mut self, name: &str, rest: &str) {
        match name {
            ".intel_syntax" | ".att_syntax" => self.is_intel = name == ".intel_syntax",
            ".section" | ".pushsection" => self.sections += 1,
            ".previous" | ".popsection" => self.sections = self.sections.saturating_sub(1),
            // Tables in other sections, such as those of trace points, are not executed.
            _ if self.sections > 0 || SILENT_DIRECTIVES.iter().any(|start| name.starts_with(start)) => {}
            _ => {
                let bytes: Option<Vec<u8>> = rest.split(',').map(|byte| number(byte)?.try_into().ok()).collect();
                let is_same = |(known, _): &&(&[u8], &str)| name == ".byte" && Some(*known) == bytes.as_deref();
                match ENCODED.iter().find(is_same) {
                    Some((_, mnemonic)) => self.instruction((*mnemonic).into(), ""),
                    None => self.statements.push(Statement::Unknown),
                }
            }
        }
    }

    fn instruction(&mut self, mnemonic: String, text: &str) {
        if !mnemonic.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return self.statements.push(Statement::Unknown);
        }
        let mut instruction = Instruction {
            mnemonic,
            is_locked: std::mem::take(&mut self.is_locked),
            text: text.into(),
            ..Instruction::default()
        };
        for argument in split_arguments(text) {
            if self.is_intel {
                let (size, argument) = without_size(argument);
                instruction.size = instruction.size.or(size);
                instruction.arguments.push(intel_argument(argument));
            } else {
                instruction.arguments.insert(0, att_argument(argument));
            }
        }
        self.statements.push(Statement::Instruction(instruction));
    }
}

fn is_name(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.');
    !text.is_empty() && text.bytes().all(is_part)
}

/// Splits at the commas outside of parentheses.
fn split_arguments(text: &str) -> impl Iterator<Item = &str> {
    let mut depth = 0;
    let is_separator = move |c: char| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        c == ',' && depth == 0
    };
    text.split(is_separator).map(str::trim).filter(|part| !part.is_empty())
}

fn without_size(argument: &str) -> (Option<u32>, &str) {
    const SIZES: [&str; 7] = ["byte", "word", "dword", "qword", "xmmword", "ymmword", "zmmword"];
    let Some(at) = argument.to_ascii_lowercase().find(" ptr") else {
        return (None, argument);
    };
    let name = argument[..at].trim();
    let power = SIZES.iter().position(|size| size.eq_ignore_ascii_case(name));
    (power.map(|power| 1 << power), argument[at + " ptr".len()..].trim())
}

fn att_argument(text: &str) -> Argument {
    if let Some(value) = text.strip_prefix(DOLLAR) {
        return Argument::Immediate(number(value));
    }
    if let Some(simple) = simple_argument(text).filter(|_| text.starts_with(['%', '$'])) {
        return simple;
    }
    let parts = text.strip_suffix(')').and_then(|text| text.rsplit_once('('));
    let (displacement, registers) = parts.unwrap_or((text, ""));
    let mut registers = registers.split(',');
    let (base, index, scale) = (registers.next(), registers.next(), registers.next());
    let index = index.map(|index| format!("{index}*{}", scale.unwrap_or("1")));
    memory(&[displacement, base.unwrap_or_default(), &index.unwrap_or_default()].join("+"))
}

fn intel_argument(text: &str) -> Argument {
    match (simple_argument(text), number(text)) {
        (Some(simple), _) => simple,
        (_, Some(value)) => Argument::Immediate(Some(value)),
        _ => memory(&text.replace(['[', ']'], "+")),
    }
}

fn simple_argument(text: &str) -> Option<Argument> {
    let operand = placeholder(text).map(|(number, modifier)| Argument::Operand(number, modifier));
    operand.or_else(|| register(text).map(Argument::Register))
}

fn memory(sum: &str) -> Argument {
    let lower = sum.to_ascii_lowercase();
    if lower.contains("fs:") || lower.contains("gs:") {
        return Argument::ThreadLocal;
    }
    let factor = |text: &str| match simple_argument(text.trim()) {
        Some(Argument::Operand(number, None | Some('q' | 'c' | 'P'))) => Some(Factor::Operand(number)),
        Some(Argument::Register(register)) => Some(Factor::Register(register)),
        _ => number(text).map(Factor::Number),
    };
    let sum = sum.replace('-', "+-1*");
    let products = sum.split('+').filter(|product| !product.trim().is_empty());
    let products: Option<_> = products.map(|p| p.split('*').map(factor).collect()).collect();
    products.map_or(Argument::UnknownMemory, Argument::Memory)
}

/// Reads `$1`, `${1}` or `${1:k}`.
fn placeholder(text: &str) -> Option<(usize, Option<char>)> {
    let text = text.strip_prefix('$')?;
    let text = text.strip_prefix('{').map_or(Some(text), |t| t.strip_suffix('}'))?;
    let (number, modifier) = text.split_once(':').unwrap_or((text, ""));
    (modifier.len() <= 1).then_some((number.parse().ok()?, modifier.chars().next()))
}

fn number(text: &str) -> Option<i64> {
    let text = text.trim();
    match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None if text.starts_with('0') => i64::from_str_radix(text, 8).ok(),
        None => text.parse().ok(),
    }
}

/// The register with this name.
pub fn register(name: &str) -> Option<Register> {
    let name = name.strip_prefix('%').unwrap_or(name).to_ascii_lowercase();
    let general = |number: usize, size| Register {
        number: Some(number as u8),
        size,
    };
    let legacy = |(prefix, size)| Some((LEGACY.iter().position(|r| Some(*r) == name.strip_prefix(prefix))?, size));
    let numbered = |(suffix, size)| {
        let number = name.strip_prefix('r')?.strip_suffix(suffix)?.parse().ok()?;
        (8..16).contains(&number).then_some((number, size))
    };
    let byte = BYTES.iter().position(|known| *known == name).map(|n| (n % 8, 1));
    let found = [("r", 8), ("e", 4), ("", 2)].into_iter().find_map(legacy).or(byte);
    let found = found.or_else(|| [("", 8), ("d", 4), ("w", 2), ("b", 1)].into_iter().find_map(numbered));
    let other = |(prefix, size): (&str, u32)| {
        let index = name.strip_prefix(prefix)?.trim_matches(['(', ')']);
        let is_index = index.bytes().all(|byte| byte.is_ascii_digit());
        is_index.then_some(Register { number: None, size })
    };
    let others = [("xmm", 16), ("ymm", 32), ("zmm", 64), ("mm", 8), ("k", 8), ("st", 10)];
    let found = found.map(|(number, size)| general(number, size));
    found.or_else(|| others.into_iter().find_map(other))
}
