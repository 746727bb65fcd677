// For `node --require firedrill/node.cjs --test`: faults during the body of each test of `node:test`.
//
// A hook of this file would run before the suite's own `beforeEach`. So it wraps the method that runs all hooks.
const { createHook } = require("node:async_hooks");
const faults = require("./faults.cjs");

/**
 * The root, a file, a suite, a test or a hook. Node.js does not export their common class.
 * @typedef {object} Test
 * @property {string} name
 * @property {Test | null} parent
 * @property {Record<string, unknown[]>} hooks
 * @property {(kind: string, body: () => void, options: {parent: Test}) => unknown} createHook
 * @property {(this: Test, ...rest: unknown[]) => Promise<void>} run
 * @property {(this: Test, kind: string, call: {ctx: {name: string}}) => Promise<void>} runHook
 */

/**
 * @param {Test} test
 * @returns {boolean} whether it is a test of the user, and so has a body
 */
function hasBody(test) {
  return test.parent !== null && test.constructor.name === "Test";
}

/**
 * @param {Test} test
 * @returns {string[]} the names down to this suite or test
 */
function titles(test) {
  return test.parent ? [...titles(test.parent), test.name] : [];
}

/**
 * Adds an empty hook if there is none, because `runHook` is not called then.
 * @param {Test} parent
 * @param {string} kind
 */
function ensureHook(parent, kind) {
  if (parent.hooks[kind].length === 0) parent.createHook(kind, () => {}, { parent });
}

/** @param {Test} prototype */
function install(prototype) {
  const { run, runHook } = prototype;
  prototype.run = function (...rest) {
    if (this.parent && hasBody(this)) {
      ensureHook(this.parent, "beforeEach");
      // Unlike `afterEach`, it also runs after `t.skip()` in Node.js 20 and 22.
      ensureHook(this, "after");
    }
    return run.apply(this, rest);
  };
  prototype.runHook = async function (kind, call) {
    // The hooks of a subtest interrupt the body of its parent.
    if (kind === "afterEach" || hasBody(this)) await faults.stop();
    await runHook.call(this, kind, call);
    if (kind === "beforeEach") await faults.start([...titles(this), call.ctx.name].join(" > "));
    if (kind === "after" && this.parent && hasBody(this.parent)) await faults.start(titles(this.parent).join(" > "));
  };
}

// Children of `fork()` and workers also load this file. If it started `node:test` itself, they would print a report.
const observer = createHook({
  init(_id, type, _trigger, resource) {
    if (type !== "Test") return;
    observer.disable();
    let prototype = Object.getPrototypeOf(resource);
    while (!Object.hasOwn(prototype, "runHook")) prototype = Object.getPrototypeOf(prototype);
    install(prototype);
  },
}).enable();
