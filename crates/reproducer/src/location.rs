//! Finds the builder chain of a generated test, and what is in scope there.

use crate::error::Error;
use crate::names::{IdentifierSet, PatternBindingCollector};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Expr, ExprCall, ExprMethodCall, Item, Stmt};

/// The builder chain of a generated test in its parsed source file, with the surrounding scope.
#[derive(Clone)]
pub(crate) struct LocatedTest<'a> {
    /// The call of `Test::new` or `Test::pair`.
    pub root: &'a ExprCall,
    pub is_pair: bool,
    /// The method calls that are chained onto the `Test::new` or `Test::pair` call, in order.
    pub methods: Vec<&'a ExprMethodCall>,
    pub scope: LexicalScope<'a>,
}

/// What is in scope at an expression.
#[derive(Clone, Default)]
pub(crate) struct LexicalScope<'a> {
    /// The name of the enclosing function.
    pub function: String,
    /// The items of the file and of each enclosing module and block, outermost first.
    pub items: Vec<&'a Item>,
    /// The number of inline modules that enclose the expression.
    pub module_depth: usize,
    /// The variables and generic parameters of the enclosing function.
    pub locals: IdentifierSet,
}

/// Splits `root.a().b()` into its root and its methods.
pub(crate) fn split_method_chain(mut expression: &Expr) -> (&Expr, Vec<&ExprMethodCall>) {
    let mut methods = Vec::new();
    loop {
        expression = match expression {
            Expr::MethodCall(call) => {
                methods.insert(0, call);
                &call.receiver
            }
            Expr::Paren(inner) => &inner.expr,
            Expr::Block(inner) => match &inner.block.stmts[..] {
                [Stmt::Expr(only, None)] => only,
                _ => return (expression, methods),
            },
            _ => return (expression, methods),
        }
    }
}

/// Finds the test whose constructor is called in this line.
pub(crate) fn find_test_at_line(file: &syn::File, line: u32) -> Result<LocatedTest<'_>, Error> {
    let mut finder = GeneratedTestFinder {
        line: line as usize,
        scope: LexicalScope {
            items: file.items.iter().collect(),
            ..LexicalScope::default()
        },
        found: Vec::new(),
    };
    finder.visit_file(file);
    match &finder.found[..] {
        [] => Err(Error::NoTest(line)),
        [only] => Ok(only.clone()),
        [_, second, ..] => Err(Error::unsupported_code(
            second.root,
            "it has several tests. Give each a line of its own",
        )),
    }
}

struct GeneratedTestFinder<'a> {
    line: usize,
    scope: LexicalScope<'a>,
    found: Vec<LocatedTest<'a>>,
}

impl<'a> GeneratedTestFinder<'a> {
    fn match_test_chain(&self, expression: &'a Expr) -> Option<LocatedTest<'a>> {
        let (Expr::Call(root), methods) = split_method_chain(expression) else {
            return None;
        };
        let Expr::Path(function) = &*root.func else {
            return None;
        };
        let mut segments = function.path.segments.iter().rev();
        let (constructor, owner) = (&segments.next()?.ident, &segments.next()?.ident);
        let is_here = (function.span().start().line..=function.span().end().line).contains(&self.line);
        (is_here && owner == "Test" && (constructor == "new" || constructor == "pair")).then(|| LocatedTest {
            root,
            is_pair: constructor == "pair",
            methods,
            scope: self.scope.clone(),
        })
    }

    fn with_nested_scope(&mut self, visit: impl FnOnce(&mut Self)) {
        let outer = self.scope.clone();
        visit(self);
        self.scope = outer;
    }
}

impl<'a> Visit<'a> for GeneratedTestFinder<'a> {
    fn visit_item_mod(&mut self, module: &'a syn::ItemMod) {
        self.with_nested_scope(|finder| {
            finder.scope.module_depth += 1;
            finder
                .scope
                .items
                .extend(module.content.iter().flat_map(|(_, items)| items));
            visit::visit_item_mod(finder, module);
        });
    }

    fn visit_item(&mut self, item: &'a Item) {
        let outer = std::mem::take(&mut self.scope.locals);
        visit::visit_item(self, item);
        self.scope.locals = outer;
    }

    fn visit_signature(&mut self, signature: &'a syn::Signature) {
        self.scope.function = signature.ident.to_string();
        let types = signature.generics.type_params().map(|parameter| &parameter.ident);
        let constants = signature.generics.const_params().map(|parameter| &parameter.ident);
        self.scope
            .locals
            .extend(types.chain(constants).map(ToString::to_string));
        visit::visit_signature(self, signature);
    }

    fn visit_block(&mut self, block: &'a syn::Block) {
        self.with_nested_scope(|finder| {
            finder
                .scope
                .items
                .extend(block.stmts.iter().filter_map(|statement| match statement {
                    Stmt::Item(item) => Some(item),
                    _ => None,
                }));
            visit::visit_block(finder, block);
        });
    }

    fn visit_expr_closure(&mut self, closure: &'a syn::ExprClosure) {
        self.with_nested_scope(|finder| visit::visit_expr_closure(finder, closure));
    }

    fn visit_pat(&mut self, pattern: &'a syn::Pat) {
        let mut bound = PatternBindingCollector::default();
        bound.visit_pat(pattern);
        self.scope.locals.extend(bound.0);
    }

    fn visit_expr(&mut self, expression: &'a Expr) {
        match self.match_test_chain(expression) {
            Some(test) => self.found.push(test),
            None => visit::visit_expr(self, expression),
        }
    }
}
