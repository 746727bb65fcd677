// Zoom and hover for the timeline, and the log lines at a time. The page is complete without this script.

/**
 * @param {string} selector
 * @param {ParentNode} parent
 * @returns {HTMLElement[]}
 */
function all(selector, parent = document) {
  return [...parent.querySelectorAll(selector)].filter((found) => found instanceof HTMLElement);
}

const [timeline] = all("#timeline");
const [rows, cursor, tooltip, track, controls] = [".rows", ".cursor", ".tooltip", ".track", ".controls"].map(
  (selector) => all(selector, timeline)[0],
);
const [start, step, intervals] = ["from", "step", "intervals"].map((name) => Number(timeline.dataset[name]));
const length = step * intervals;
/** The visible part of the axis, in seconds. */
let view = { from: start, length };
/** @type {number | undefined} Where a drag began, in pixels. */
let dragFrom;
/** @type {ReturnType<typeof setTimeout> | undefined} The timer of a click that may become a double click. */
let click;

/**
 * @param {number} value
 * @returns {string}
 */
function round(value) {
  return Math.abs(value) >= 1e308 ? "infinity" : String(Number(value.toPrecision(4)));
}

/**
 * Shows this part of the axis, or the nearest one that exists.
 * @param {number} from
 * @param {number} wanted Its length.
 */
function show(from, wanted) {
  const shown = Math.min(length, Math.max(wanted, 5 * step));
  view = { from: Math.min(Math.max(from, start), start + length - shown), length: shown };
  timeline.style.setProperty("--zoom", String(length / shown));
  timeline.style.setProperty("--offset", String((view.from - start) / shown));
  const power = 10 ** Math.floor(Math.log10(shown / 12));
  const distance = [1, 2, 5].map((factor) => factor * power).find((d) => d >= shown / 12) ?? 10 * power;
  for (const ticks of all(".ticks", timeline)) {
    ticks.replaceChildren();
    for (let n = Math.ceil(view.from / distance); n * distance < view.from + 0.9 * shown; n++) {
      const tick = ticks.appendChild(document.createElement("span"));
      tick.style.left = `${(100 * (n * distance - view.from)) / shown}%`;
      tick.textContent = `${Number((n * distance).toFixed(3))} s`;
    }
  }
}

/**
 * @param {number} x A position in the window.
 * @returns {number} The time there.
 */
function timeAt(x) {
  const { left, width } = track.getBoundingClientRect();
  return view.from + view.length * Math.min(1, Math.max(0, (x - left) / width));
}

/**
 * @param {Element} target
 * @param {number} time
 * @returns {string[]} The values of the chart at this time, or the text of the bar.
 */
function describe(target, time) {
  const chart = target.closest(".chart");
  if (!(chart instanceof HTMLElement)) {
    return [target.closest("[title]")?.getAttribute("title") ?? ""];
  }
  const interval = Math.min(intervals - 1, Math.floor((time - start) / step));
  return all("[data-values]", chart).map(({ dataset }) => {
    /** @type {number | null} */
    const value = JSON.parse(dataset.values ?? "[]")[interval];
    const text = value === null ? "no data" : round(value * Number(chart.dataset.factor)) + chart.dataset.unit;
    return `${dataset.name}: ${text}`;
  });
}

/** @param {PointerEvent} event */
function hover({ clientX: x, clientY: y }) {
  const box = rows.getBoundingClientRect();
  const target = document.elementFromPoint(x, y);
  cursor.hidden = tooltip.hidden = x < track.getBoundingClientRect().left || x > box.right;
  cursor.style.left = `${Math.min(x, dragFrom ?? x) - box.left}px`;
  cursor.style.width = `${Math.abs(x - (dragFrom ?? x))}px`;
  const time = timeAt(x);
  tooltip.textContent = [`${time.toFixed(2)} s`, ...(target ? describe(target, time) : [])].join("\n");
  const left = x + 14 + tooltip.offsetWidth > box.right ? x - 14 - tooltip.offsetWidth : x + 14;
  tooltip.style.left = `${Math.max(0, left - box.left)}px`;
  tooltip.style.top = `${y - box.top + 14}px`;
}

/**
 * Opens the lines of all nodes, and marks the first one from this time.
 * @param {number} time
 */
function showLog(time) {
  const entries = all("#log .log > div");
  const entry = entries.find(({ dataset }) => Number(dataset.at) >= time) ?? entries.at(-1);
  entries.forEach((other) => other.classList.toggle("selected", other === entry));
  entry?.closest("details")?.setAttribute("open", "");
  entry?.scrollIntoView({ block: "center" });
}

rows.addEventListener("pointermove", hover);
rows.addEventListener("pointerdown", (event) => {
  dragFrom = event.clientX;
  rows.setPointerCapture(event.pointerId);
  hover(event);
});
rows.addEventListener("pointerup", (event) => {
  if (dragFrom !== undefined && Math.abs(event.clientX - dragFrom) > 8) {
    const ends = [timeAt(dragFrom), timeAt(event.clientX)];
    show(Math.min(...ends), Math.abs(ends[1] - ends[0]));
  } else if (dragFrom !== undefined) {
    const time = timeAt(event.clientX);
    // The page must not move between the two clicks that reset the zoom.
    clearTimeout(click);
    click = setTimeout(() => showLog(time), 300);
  }
  dragFrom = undefined;
  hover(event);
});
for (const type of ["pointerleave", "pointercancel"]) {
  rows.addEventListener(type, () => {
    dragFrom = undefined;
    cursor.hidden = tooltip.hidden = true;
  });
}
rows.addEventListener("dblclick", () => {
  clearTimeout(click);
  show(start, length);
});
for (const link of all("a[data-at]")) {
  link.addEventListener("click", (event) => {
    event.preventDefault();
    showLog(Number(link.dataset.at));
  });
}
for (const button of all("button", controls)) {
  button.addEventListener("click", () => {
    const wanted = view.length * Number(button.dataset.zoom ?? 1);
    show(view.from + view.length * (0.5 + Number(button.dataset.move ?? 0)) - wanted / 2, wanted);
  });
}
controls.hidden = false;
window.addEventListener("beforeprint", () => all("details:not(#log)").forEach((details) => details.setAttribute("open", "")));
