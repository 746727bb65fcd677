// Keeps the live page current, and sends its actions. The token is in the fragment, which browsers never send.

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 * @returns {T}
 */
function find(selector, type) {
  const found = document.querySelector(selector);
  if (!(found instanceof type)) throw new Error(`the page has no ${selector}`);
  return found;
}

const headers = { authorization: `Bearer ${location.hash.slice(1)}`, "content-type": "application/json" };
const [nameInput, noteInput] = ["by", "text"].map((name) => find(`[name=${name}]`, HTMLInputElement));
const [message, dialog] = [find("#message", HTMLElement), find("dialog", HTMLDialogElement)];
const LOST = "No connection to firedrill, so this page is out of date. If the drill has ended, its folder has the report.";

/** @param {string} text */
function showMessage(text) {
  // Each second part is between backticks.
  const parts = text.split("`").map((part, at) => {
    return at % 2 ? Object.assign(document.createElement("code"), { textContent: part }) : part;
  });
  message.replaceChildren(...parts);
  message.hidden = !text;
}

/**
 * Makes the children of `old` equal to those of `next`. An element whose attributes differ is replaced, so a click
 * that began on one action never ends on another.
 * @param {Node} old
 * @param {Node} next
 */
function update(old, next) {
  const [before, after] = [[...old.childNodes], [...next.childNodes]];
  after.forEach((node, at) => {
    if (!before[at]) old.appendChild(node);
    else if (before[at].cloneNode().isEqualNode(node.cloneNode())) update(before[at], node);
    else replace(before[at], node);
  });
  before.slice(after.length).forEach((node) => node.remove());
}

/**
 * Replaces a node. If it has the focus, the first button of the new one gets it.
 * @param {ChildNode} old
 * @param {ChildNode} next
 */
function replace(old, next) {
  const hadFocus = old.contains(document.activeElement);
  old.replaceWith(next);
  if (hadFocus && next instanceof HTMLElement) (next.querySelector("button") ?? next).focus({ preventScroll: true });
}

/** @returns {Promise<boolean>} Whether there is more to show. */
async function refresh() {
  const response = await fetch("view", { headers, signal: AbortSignal.timeout(10_000) });
  /** @type { {error?: string, report?: string, parts?: string, controls?: boolean} } */
  const view = await response.json();
  if (view.error) {
    showMessage(view.error);
  } else if (view.report) {
    document.open();
    document.write(view.report);
    document.close();
  } else {
    for (const part of new DOMParser().parseFromString(view.parts ?? "", "text/html").body.children) {
      update(find(`#${part.id}`, HTMLElement), part);
    }
    document.querySelectorAll(".control").forEach((element) => element.toggleAttribute("hidden", !view.controls));
    if (message.textContent === LOST) showMessage("");
    return true;
  }
  return false;
}

/**
 * @param {string} method
 * @param {string} path
 * @param {object} body
 * @returns {Promise<boolean>} Whether the action was taken.
 */
async function send(method, path, body) {
  showMessage("");
  try {
    const by = nameInput.value.trim() || "browser";
    const response = await fetch(path, { method, headers, body: JSON.stringify({ ...body, by }) });
    if (!response.ok) showMessage(`Not done: ${(await response.json()).error}`);
    return response.ok;
  } catch {
    showMessage(LOST);
    return false;
  }
}

/**
 * @param {string} question
 * @returns {Promise<boolean>}
 */
function ask(question) {
  find("#question", HTMLElement).textContent = question;
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true }));
}

document.addEventListener("click", async (event) => {
  if (!(event.target instanceof HTMLButtonElement)) return;
  // The second half of a double click would repeat the action, or take the one that has replaced it.
  if (event.detail > 1) return event.preventDefault();
  const { action, demand, question } = event.target.dataset;
  if (question && !(await ask(question))) return;
  if (action) await send("POST", "actions", JSON.parse(action));
  if (demand) await send("PUT", `faults/${encodeURIComponent(demand)}`, {});
});
find(".people", HTMLFormElement).addEventListener("submit", async (event) => {
  event.preventDefault();
  const text = noteInput.value;
  if (!text) return;
  noteInput.value = "";
  if (!(await send("POST", "actions", { action: "note", text }))) noteInput.value ||= text;
});
// Enter in any field would send the form.
nameInput.addEventListener("keydown", (event) => {
  if (event.key !== "Enter") return;
  event.preventDefault();
  noteInput.focus();
});
nameInput.value = localStorage.getItem("name") ?? "";
nameInput.addEventListener("change", () => localStorage.setItem("name", nameInput.value));
window.addEventListener("hashchange", () => location.reload());

/** @typedef { {name: string, parameters: string, choices: string[]} } FaultForm */
/** @typedef { {line?: string, request?: object, field?: string, message?: string} } Preview */

const form = find("#improvise", HTMLFormElement);
const faultInput = find("[name=fault]", HTMLSelectElement);
const nodesInput = find("[name=nodes]", HTMLInputElement);
const hypothesisInput = find("[name=expect]", HTMLInputElement);
const repairInput = find("[name=repair]", HTMLInputElement);
let latestPreview = 0;

/**
 * Shows the form's line of YAML, or the message for its wrong field.
 * @returns {Promise<Preview>}
 */
async function preview() {
  const number = ++latestPreview;
  const body = JSON.stringify({ ...Object.fromEntries(new FormData(form)), repair: repairInput.checked });
  /** @type {Preview} */
  const result = await fetch("form", { method: "POST", headers, body })
    .then((response) => response.json())
    .catch(() => ({}));
  // Answers may overtake each other.
  if (number !== latestPreview) return result;
  find("#line", HTMLElement).textContent = result.line ?? "";
  for (const problem of form.querySelectorAll(".problem")) {
    const isWrong = problem.previousElementSibling?.getAttribute("name") === result.field;
    problem.textContent = isWrong ? (result.message ?? "") : "";
  }
  return result;
}

/** @param {FaultForm[]} faults */
function showChosenFault(faults) {
  const { parameters, choices } = faults[faultInput.selectedIndex];
  find("[name=parameters]", HTMLInputElement).value = parameters;
  find("#choices", HTMLElement).replaceChildren(...choices.map((choice) => new Option(choice)));
}

/**
 * Adds a node to the form, or removes it.
 * @param {string} node
 */
function toggleNode(node) {
  const nodes = nodesInput.value.split(",").map((name) => name.trim());
  const others = nodes.filter((name) => name && name !== node);
  nodesInput.value = (nodes.includes(node) ? others : [...others, node]).join(", ");
}

async function setUpForm() {
  /** @type { {faults?: FaultForm[], can_be_repaired: boolean} | null } */
  const choices = await (await fetch("form", { headers })).json();
  const faults = choices?.faults;
  if (!faults) return;
  faultInput.append(...faults.map(({ name }) => new Option(name)));
  showChosenFault(faults);
  find("#repair", HTMLElement).hidden = !choices.can_be_repaired;
  form.hidden = false;
  faultInput.addEventListener("input", () => showChosenFault(faults));
  form.addEventListener("input", preview);
  find("#map", HTMLElement).addEventListener("click", async ({ target }) => {
    const node = target instanceof Element ? target.closest("[data-node]")?.getAttribute("data-node") : null;
    if (!node) return;
    toggleNode(node);
    await preview();
  });
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    const { line, request } = await preview();
    if (!request || !(await ask(`Inject ${line}?`))) return;
    const name = `${faultInput.value} ${nodesInput.value}`.slice(0, 100);
    const hypothesis = hypothesisInput.value;
    hypothesisInput.value = "";
    if (!(await send("PUT", `faults/${encodeURIComponent(name)}`, request))) hypothesisInput.value ||= hypothesis;
    await preview();
  });
}

await setUpForm().catch(() => showMessage(LOST));

// The server delays each answer. Unlike a timer, this loop keeps its speed in a background tab.
for (let hasMore = true; hasMore; ) {
  try {
    hasMore = await refresh();
  } catch {
    showMessage(LOST);
    await new Promise((resolve) => setTimeout(resolve, 1000));
  }
}
