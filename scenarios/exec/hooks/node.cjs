// For `node --require firedrill/node.cjs --test`: faults during the body of each test of `node:test`.
//
// A hook of this file would run before the suite's own `beforeEach`. So it wraps the method that runs all hooks.
const { createHook } = require("node:async_hooks");
const { afterEach, beforeEach } = require("node:test");
const faults = require("./faults.cjs");

/** @typedef { (this: Parent, kind: string, call: {ctx: {name: string}}) => Promise<void> } RunHook */
/** @typedef { {parent: Parent | null, runHook: RunHook} } Parent The root, a suite, or a test with subtests. */

/**
 * Adds empty hooks, without which `runHook` is not called.
 * @returns {Parent} the root of all tests
 */
function addRootHooks() {
  /** @type {Parent[]} */
  const created = [];
  const observer = createHook({
    init(_id, type, _trigger, resource) {
      if (type === "Test") created.push(/** @type {Parent} */ (resource));
    },
  });
  observer.enable();
  beforeEach(() => {});
  afterEach(() => {});
  observer.disable();
  return created[0];
}

function install() {
  /** @type {Parent} */
  const prototype = Object.getPrototypeOf(addRootHooks());
  const runHook = prototype.runHook;
  prototype.runHook = async function (kind, call) {
    // Subtests are a part of their parent's body.
    const isInBody = this.parent !== null && this.constructor.name !== "Suite";
    if (kind === "afterEach" && !isInBody) await faults.stop();
    await runHook.call(this, kind, call);
    if (kind === "beforeEach" && !isInBody) await faults.start(call.ctx.name);
  };
}

// The process with `--test` only starts one process for each file.
if (!process.execArgv.includes("--test")) install();
