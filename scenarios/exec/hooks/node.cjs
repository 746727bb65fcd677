// For `node --require firedrill/node.cjs --test`: faults during the body of each test of `node:test`.
//
// A hook of this file would run before the suite's own `beforeEach`. So it wraps the method that runs all hooks.
const { createHook } = require("node:async_hooks");
const { afterEach, beforeEach } = require("node:test");
const faults = require("./faults.cjs");

/** @typedef { (this: Parent, kind: string, call: {ctx: {name: string}}) => Promise<void> } RunHook */
/** @typedef { {name: string, parent: Parent | null, runHook: RunHook} } Parent The root, a suite or a test. */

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

/**
 * @param {Parent} parent
 * @returns {string[]} the names down to this suite or test
 */
function titles(parent) {
  return parent.parent ? [...titles(parent.parent), parent.name] : [];
}

function install() {
  /** @type {Parent} */
  const prototype = Object.getPrototypeOf(addRootHooks());
  const runHook = prototype.runHook;
  prototype.runHook = async function (kind, call) {
    // The hooks of a subtest interrupt the body of its parent.
    const isInBody = this.parent !== null && this.constructor.name !== "Suite";
    if (kind === "afterEach" || (kind === "beforeEach" && isInBody)) await faults.stop();
    await runHook.call(this, kind, call);
    if (kind === "beforeEach") await faults.start([...titles(this), call.ctx.name].join(" > "));
    if (kind === "afterEach" && isInBody) await faults.start(titles(this).join(" > "));
  };
}

// The process with `--test` only starts one process for each file.
if (!process.execArgv.includes("--test")) install();
