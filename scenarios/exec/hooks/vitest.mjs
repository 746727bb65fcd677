// For Vitest's `setupFiles`: faults during the body of each test.
import { createRequire } from "node:module";
import * as vitest from "vitest";

/** @type {typeof import("./faults.cjs")} */
const faults = createRequire(import.meta.url)("./faults.cjs");

/**
 * @typedef {object} Bodies
 * @property {(test: vitest.RunnerTestCase) => () => unknown} getTestFn
 * @property {(test: vitest.RunnerTestCase, body: () => Promise<void>) => unknown} setTestFn
 */

/** @returns {Promise<Bodies>} */
async function accessToBodies() {
  // `TestRunner` is new in Vitest 4.1, where its setter is the getter by mistake.
  const runner = vitest.TestRunner;
  if (runner && !Object.is(runner.setTestFn, runner.getTestFn)) return runner;
  const olderModule = "vitest/suite";
  const { getFn, setFn } = await import(/* @vite-ignore */ olderModule);
  return { getTestFn: getFn, setTestFn: setFn };
}

/**
 * @param {vitest.RunnerTask} task
 * @returns {string[]} the file and the titles down to this task
 */
function titles(task) {
  const outer = task.suite && task.suite !== task.file ? titles(task.suite) : [task.file.name];
  return [...outer, task.name];
}

const { getTestFn, setTestFn } = await accessToBodies();
/** The tests that already ask for faults, since hooks run again for each retry. */
const wrapped = new WeakSet();

// A body has its time-out inside, so a heal may take as long as it needs.
vitest.beforeEach(({ task }) => {
  if (wrapped.has(task)) return;
  wrapped.add(task);
  const body = getTestFn(task);
  setTestFn(task, async () => {
    await faults.start(titles(task).join(" > "));
    try {
      await body();
    } finally {
      await faults.stop();
    }
  });
});
