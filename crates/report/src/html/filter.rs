//! Drop-down filters for a list.
//!
//! Each option has a class that its items have too. A rule of the style sheet hides the other items while it is selected.

use askama::Template;
use askama::filters::HtmlSafe;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of options in a filter menu. A longer menu, as when each test is its own group, is useless and is left out.
const MAX_MENU_OPTIONS: usize = 100;

#[derive(Template, Default)]
#[template(path = "filters.html")]
pub struct ListFilterMenus {
    menus: Vec<FilterMenu>,
    /// The CSS classes of each item in the list.
    items: Vec<Vec<String>>,
}

impl HtmlSafe for ListFilterMenus {}

struct FilterMenu {
    label: &'static str,
    choices: Vec<FilterMenuOption>,
}

struct FilterMenuOption {
    class: String,
    value: String,
    count: usize,
}

impl ListFilterMenus {
    pub fn new(items: usize) -> ListFilterMenus {
        ListFilterMenus {
            menus: Vec::new(),
            items: vec![Vec::new(); items],
        }
    }

    /// Adds a filter menu from the values of each item, unless it would be too long or could not distinguish any items.
    pub fn with_menu<V: IntoIterator<Item = String>>(
        mut self,
        label: &'static str,
        values: impl Iterator<Item = V>,
    ) -> ListFilterMenus {
        let mut members: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
        for (item, values) in values.enumerate() {
            for value in values.into_iter().filter(|value| !value.is_empty()) {
                members.entry(value).or_default().insert(item);
            }
        }
        if members.len() > MAX_MENU_OPTIONS || members.values().all(|items| items.len() == self.items.len()) {
            return self;
        }
        let mut choices = Vec::new();
        for (value, items) in members {
            let class = format!("f{}-{}", self.menus.len(), choices.len());
            for item in &items {
                self.items[*item].push(class.clone());
            }
            let count = items.len();
            choices.push(FilterMenuOption { class, value, count });
        }
        self.menus.push(FilterMenu { label, choices });
        self
    }

    /// The HTML `class` attribute of the list item with this index: one class for each filter option that matches the item.
    pub fn css_classes_of_item(&self, item: usize) -> String {
        self.items[item].join(" ")
    }

    pub fn option_css_classes(&self) -> impl Iterator<Item = String> {
        let choices = self.menus.iter().flat_map(|menu| &menu.choices);
        choices.map(|choice| choice.class.clone())
    }
}
