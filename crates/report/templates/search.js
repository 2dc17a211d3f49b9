// Adds a text search and a count to each list's filters. Everything else works without this script.
for (const list of document.querySelectorAll(".filtered:has(.filters)")) {
  const form = list.querySelector(".filters");
  const search = form.querySelector("input");
  const items = [...list.querySelectorAll(".item")];
  search.parentElement.hidden = false;
  form.addEventListener("submit", event => event.preventDefault());
  form.addEventListener("input", () => {
    const wanted = search.value.toLowerCase();
    for (const item of items) item.hidden = !item.textContent.toLowerCase().includes(wanted);
    const shown = items.filter(item => getComputedStyle(item).display !== "none");
    form.querySelector("output").value = `${shown.length} of ${items.length}`;
  });
}

// Not every browser unfolds the finding that a link points to.
function unfoldTarget() {
  const target = document.getElementById(location.hash.slice(1));
  const finding = target?.closest(".finding");
  if (!finding) return;
  finding.hidden = false;
  finding.open = true;
  finding.scrollIntoView();
}
addEventListener("hashchange", unfoldTarget);
unfoldTarget();
