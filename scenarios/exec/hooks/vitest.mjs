// For Vitest's `setupFiles`: faults during the body of each test.
import { createRequire } from "node:module";
import * as vitest from "vitest";

/** @type {typeof import("./faults.cjs")} */
const faults = createRequire(import.meta.url)("./faults.cjs");

/**
 * @param {vitest.RunnerTask} task
 * @returns {string[]} the file and the titles down to this task
 */
function titles(task) {
  const outer = task.suite && task.suite !== task.file ? titles(task.suite) : [task.file.name];
  return [...outer, task.name];
}

/**
 * A body has its time-out inside, so a heal may take as long as it needs.
 * @param {vitest.RunnerTestCase} task
 * @param {() => unknown} body
 */
async function runWithFaults(task, body) {
  await faults.start(titles(task).join(" > "));
  try {
    await body();
  } finally {
    await faults.stop();
  }
}

/**
 * Makes the tests of `test.concurrent` run in turn, so that the faults of one spare the hooks of the others.
 * @param {vitest.RunnerTask} task
 */
function runInTurn(task) {
  task.concurrent = false;
  if (task.type === "suite") task.tasks.forEach(runInTurn);
}

// `TestRunner` is new in Vitest 4.1. Its `setTestFn` is the getter by mistake.
const runner = vitest.TestRunner;
if (runner) {
  /** @param {vitest.RunnerTestCase} task */
  const runTask = (task) => runWithFaults(task, runner.getTestFn(task));
  Object.assign(runner.prototype, { runTask });
  const { file } = runner.getCurrentSuite();
  if (faults.isAvailable) vitest.beforeAll(() => runInTurn(file));
} else {
  const olderModule = "vitest/suite";
  const { getFn, setFn } = await import(/* @vite-ignore */ olderModule);
  /** The tests that already ask for faults, since hooks run again for each retry. */
  const wrapped = new WeakSet();
  vitest.beforeEach(({ task }) => {
    if (wrapped.has(task)) return;
    wrapped.add(task);
    const body = getFn(task);
    setFn(task, () => runWithFaults(task, body));
  });
}
