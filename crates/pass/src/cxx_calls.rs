//! The accesses that the precompiled functions of libstdc++ and libc++ make to the program's containers and streams.
//!
//! The members of strings need no entry, since the driver's headers have them compiled with the program.

use crate::ir::{self, Ir, Value, is_plain_pointer, operand};
use crate::measured;
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind::{self, Read, Write};
use deadheat_wire::measure::{LIBCXX_STREAM_OFFSETS, LIBSTDCXX_STREAM_OFFSETS, Measure};
use llvm_sys::LLVMIntPredicate::LLVMIntNE;

/// The size of a pointer in a node or a string. It is also the offset of the pointer to the previous node in a list node.
const POINTER_BYTES: u32 = 8;

/// The mangled names of the stream classes, after `_ZN` and the namespace.
const MANGLED_STREAM_CLASSES: [&str; 5] = [
    "13basic_ostreamI",
    "13basic_istreamI",
    "19basic_ostringstreamI",
    "19basic_istringstreamI",
    "18basic_stringstreamI",
];
const MANGLED_STREAMBUF_CLASSES: [&str; 2] = ["15basic_stringbufI", "13basic_filebufI"];
/// The mangled name prefixes of libstdc++'s functions whose first argument is a stream, provided that the symbol names a stream class.
const MANGLED_STREAM_FUNCTIONS: [&str; 8] = [
    "16__ostream_insertI",
    "17__istream_extract",
    "4endlI",
    "5flushI",
    "lsI",
    "rsI",
    "7getlineI",
    "2wsI",
];

/// The symbol prefix of a libc++ output function that is compiled with the program, but passes its text to a virtual function of the
/// library.
pub const PUT_CHARACTERS: &str = "_ZNSt3__124__put_character_sequence";

/// Adds to `found` the memory accesses that a call of the precompiled C++ library function `symbol` makes.
pub fn of_call(ir: &Ir, call: Value, symbol: &str, found: &mut Vec<Statement>) {
    if !symbol.starts_with("_Z") {
        return;
    }
    let pointer = |n: u32| {
        (n < ir::argument_count(call))
            .then(|| operand(call, n))
            .filter(|value| is_plain_pointer(*value))
    };
    let mut add =
        |kind: SiteKind, pointer: Value, extent: Extent| found.push(Statement::access(call, kind, pointer, extent));
    let is = |start: &str| symbol.starts_with(start);
    ir.position(call, call);
    match [0, 1, 2, 3].map(pointer) {
        [Some(node), ..] if is("_ZSt18_Rb_tree_incrementP") => {
            add(Read, node, Extent::Measured(Measure::TreeSuccessor, ir.int(0)))
        }
        [Some(node), ..] if is("_ZSt18_Rb_tree_decrementP") => {
            add(Read, node, Extent::Measured(Measure::TreePredecessor, ir.int(0)))
        }
        [_, _, Some(parent), Some(header)] if is("_ZSt29_Rb_tree_insert_and_rebalanceb") => add(
            Write,
            parent,
            measured::extent_from_pointer_and_count(ir, Measure::TreeInsertion, header, operand(call, 0)),
        ),
        [_, Some(next), ..] if is("_ZNSt8__detail15_List_node_base7_M_hookE") => {
            let link = ir.offset(next, ir.int(POINTER_BYTES.into()));
            add(Write, link, Extent::Bytes(POINTER_BYTES));
            add(
                Write,
                ir.load(ir.ptr, link, POINTER_BYTES),
                Extent::Bytes(POINTER_BYTES),
            );
        }
        [Some(node), ..] if is("_ZNSt8__detail15_List_node_base9_M_unhookE") => {
            let [next, previous] =
                [0, POINTER_BYTES].map(|offset| ir.load(ir.ptr, ir.offset(node, ir.int(offset.into())), POINTER_BYTES));
            add(Write, previous, Extent::Bytes(POINTER_BYTES));
            add(
                Write,
                ir.offset(next, ir.int(POINTER_BYTES.into())),
                Extent::Bytes(POINTER_BYTES),
            );
        }
        [Some(header), ..] if is("_ZNSt8__detail15_List_node_base10_M_reverseE") => {
            add(Write, header, Extent::Bytes(2 * POINTER_BYTES))
        }
        [Some(position), Some(first), Some(last), _] if is("_ZNSt8__detail15_List_node_base11_M_transferE") => {
            let moves = ir.compare(llvm_sys::LLVMIntPredicate::LLVMIntNE, position, last);
            let length = Extent::Dynamic(ir.select(moves, ir.int(POINTER_BYTES.into()), ir.int(0)));
            for node in [position, first, last] {
                let link = ir.offset(node, ir.int(POINTER_BYTES.into()));
                add(Write, link, length);
                add(Write, ir.load(ir.ptr, link, POINTER_BYTES), length);
            }
        }
        // libc++ has compiled `sort` for the arithmetic types.
        [Some(first), Some(last), ..] if is("_ZNSt3__16__sortIRNS_6__lessI") => {
            let length = ir.add(ir.address(last), ir.multiply(ir.address(first), ir.int(u64::MAX)));
            add(Write, first, Extent::Dynamic(length));
        }
        [_, Some(text), ..] if is_exception_constructor(symbol) && symbol.ends_with("EPKc") => {
            add(Read, text, Extent::CString)
        }
        arguments if let Some(number) = string_argument_index(symbol) => {
            for (bytes, extent) in arguments[number]
                .into_iter()
                .flat_map(|string| string_length_and_data_ranges(ir, string, symbol))
            {
                add(Read, bytes, extent);
            }
        }
        // A wide text has more bytes than these.
        [_, Some(text), ..] if is(PUT_CHARACTERS) && ir::argument_count(call) == 3 => {
            add(Read, text, Extent::Dynamic(operand(call, 2)))
        }
        arguments => {
            let Some((kind, number, measure, layout)) = stream_buffer_access(symbol) else {
                return;
            };
            arguments[number].inspect(|object| add(kind, *object, Extent::Measured(measure, ir.int(layout))));
            match arguments[1].zip(second_stream_argument_use(symbol)) {
                Some((text, StreamArgumentUse::Text)) => add(Read, text, Extent::Dynamic(operand(call, 2))),
                Some((value, StreamArgumentUse::Value)) => add(Write, value, Extent::Bytes(1)),
                Some((string, StreamArgumentUse::String)) => add(
                    Write,
                    ir.offset(string, ir.int(POINTER_BYTES.into())),
                    Extent::Bytes(POINTER_BYTES),
                ),
                None => {}
            }
        }
    }
}

fn is_exception_constructor(symbol: &str) -> bool {
    let classes = ["_errorC", "invalid_argumentC", "out_of_rangeC"];
    symbol.starts_with("_ZNSt") && classes.iter().any(|class| symbol.contains(class))
}

/// The index of the `std::string` argument that the library function `symbol` reads, if it has one.
fn string_argument_index(symbol: &str) -> Option<usize> {
    let has_string = |starts: [&str; 2]| starts.iter().any(|start| symbol.contains(start));
    let of_constructor = ["ERKNSt7__cxx1112basic_stringIc", "ERKNSt3__112basic_stringIc"];
    if is_exception_constructor(symbol) && has_string(of_constructor) {
        return Some(1);
    }
    // libc++ has compiled `"text" + string`, whose result comes first, and `stoi` and its like.
    let name = symbol.strip_prefix("_ZNSt3__1")?;
    let parses = name.get(1..).is_some_and(|name| name.starts_with("sto")) && name.contains("ERKNS_12basic_stringIc");
    name.starts_with("plIcNS_11char_traitsIcEE")
        .then_some(2)
        .or(parses.then_some(0))
}

/// The address and extent of a string object's length field and of its characters, in the layout of the library that `symbol` belongs to.
fn string_length_and_data_ranges(ir: &Ir, string: Value, symbol: &str) -> [(Value, Extent); 2] {
    let field = |number: u32| ir.offset(string, ir.int((number * POINTER_BYTES).into()));
    let length = ir.load(ir.i64, field(1), POINTER_BYTES);
    if !symbol.contains("St3__1") {
        return [
            (field(1), Extent::Bytes(POINTER_BYTES)),
            (ir.load(ir.ptr, string, POINTER_BYTES), Extent::Dynamic(length)),
        ];
    }
    // The first byte has a flag for a long string, and above it the length of a short one, whose characters follow.
    let first = ir.widen(ir.load(ir.i8, string, 1));
    let is_long = ir.compare(LLVMIntNE, ir.and(first, ir.int(1)), ir.int(0));
    let characters = ir.select(
        is_long,
        ir.load(ir.ptr, field(2), POINTER_BYTES),
        ir.offset(string, ir.int(1)),
    );
    let length = ir.select(is_long, length, ir.shift_right(first, ir.int(1)));
    [(string, Extent::Bytes(1)), (characters, Extent::Dynamic(length))]
}

/// What a C++ stream function does with its second argument.
enum StreamArgumentUse {
    /// The argument is text that the function writes to the stream. Its length is the next argument.
    Text,
    /// The argument is a number or a buffer that the function reads into.
    Value,
    /// The argument is a libstdc++ string that the function reads into. The string's length field follows its data pointer.
    String,
}

fn second_stream_argument_use(symbol: &str) -> Option<StreamArgumentUse> {
    let has = |parts: &[&str]| parts.iter().any(|part| symbol.contains(part));
    if has(&["_ZSt16__ostream_insertI", "5writeEPK"]) {
        Some(StreamArgumentUse::Text)
    } else if has(&["_ZSt7getlineI", "_ZStrsI"]) {
        has(&["St7__cxx1112basic_string"]).then_some(StreamArgumentUse::String)
    } else {
        has(&["10_M_extractI", "rsER", "4readEP", "7getlineEP"]).then_some(StreamArgumentUse::Value)
    }
}

/// If the function `symbol` uses a stream's buffer: the kind of access, the index of the stream or buffer argument, the rule by which the
/// runtime finds the accessed bytes, and that rule's operand (the library's layout).
fn stream_buffer_access(symbol: &str) -> Option<(SiteKind, usize, Measure, u64)> {
    if let Some(name) = symbol.strip_prefix("_ZSt") {
        let has_stream = ["RSt13basic_ostreamI", "RSt13basic_istreamI", "RSi"]
            .iter()
            .any(|class| name.contains(class));
        let is_use = has_stream && MANGLED_STREAM_FUNCTIONS.iter().any(|start| name.starts_with(start));
        // A manipulator only sets the stream's flags.
        let is_manipulator = name.contains("_Set") || name.contains("_Reset");
        return (is_use && !is_manipulator).then_some((Write, 0, Measure::StreamBuffer, LIBSTDCXX_STREAM_OFFSETS));
    }
    let name = symbol.strip_prefix("_ZN")?;
    let (is_const, name) = name.strip_prefix('K').map_or((false, name), |name| (true, name));
    let (layout, name) = match name.strip_prefix("St3__1") {
        Some(name) => (LIBCXX_STREAM_OFFSETS, name),
        None => (
            LIBSTDCXX_STREAM_OFFSETS,
            name.strip_prefix("St7__cxx11")
                .or(name.strip_prefix("St"))
                .unwrap_or(name),
        ),
    };
    let member_of =
        |classes: &[&str]| skip_stream_template_args(classes.iter().find_map(|class| name.strip_prefix(class))?);
    let of_char = || name.strip_prefix("So").or(name.strip_prefix("Si"));
    let (measure, member) = match member_of(&MANGLED_STREAMBUF_CLASSES) {
        Some(member) => (Measure::Buffer, member),
        None => (
            Measure::StreamBuffer,
            member_of(&MANGLED_STREAM_CLASSES).or_else(of_char)?,
        ),
    };
    let is = |starts: &[&str]| starts.iter().any(|start| member.starts_with(start));
    let (kind, number) = match is_const {
        // Its result comes first.
        true if is(&["3strEv"]) => (Read, 1),
        false if is(&["6sentryC"]) => (Write, 1),
        false if is(&["ls", "rs"]) && !member[2..].starts_with("EPF") => (Write, 0),
        false if is(&["9_M_insertI", "10_M_extractI", "7_M_sync", "3strERK", "4open", "5close"]) => (Write, 0),
        false
            if is(&[
                "3put", "5write", "5flush", "3get", "7getline", "4read", "6ignore", "5seekg", "5seekp",
            ]) =>
        {
            (Write, 0)
        }
        _ => return None,
    };
    Some((kind, number, measure, layout))
}

/// Skips the template arguments of a stream class at the start of a mangled name, and returns the rest, which names the member.
fn skip_stream_template_args(name: &str) -> Option<&str> {
    let endings = [
        "St11char_traitsI_ESaI_EE",
        "St11char_traitsI_EE",
        "NS_11char_traitsI_EENS_9allocatorI_EEE",
        "NS_11char_traitsI_EEE",
    ];
    let (character, name) = name.split_at_checked(1)?;
    let ending = |ending: &&str| name.strip_prefix(&ending.replace("I_E", &format!("I{character}E")));
    endings.iter().find_map(ending)
}
