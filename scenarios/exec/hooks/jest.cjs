// For `jest --testRunner firedrill/jest.cjs`: Jest's usual runner, with faults during the body of each test.
const { createRequire } = require("node:module");
const faults = require("./faults.cjs");

/**
 * A test or a `describe`. Only the root has no parent.
 * @typedef { {name: string, parent?: Block, children?: Block[], concurrent?: boolean} } Block
 */
/** @typedef { {name: string, test: Block} } TestEvent */
/** @typedef { {handleTestEvent?: (event: TestEvent, state: {rootDescribeBlock: Block}) => unknown} } Environment */

/**
 * @param {Block} block
 * @returns {string[]} the titles down to this block
 */
function titles(block) {
  return block.parent ? [...titles(block.parent), block.name] : [];
}

/**
 * Makes the tests of `test.concurrent` run in turn, so that the faults of one spare the hooks of the others.
 * @param {Block} block
 */
function runInTurn(block) {
  block.concurrent = false;
  block.children?.forEach(runInTurn);
}

/**
 * No time-out of a test or a hook includes the handler of an event, so a heal may take as long as it needs.
 * @param {Environment} environment
 */
function handleEvents(environment) {
  const ownHandler = environment.handleTestEvent?.bind(environment);
  environment.handleTestEvent = async (event, state) => {
    await ownHandler?.(event, state);
    if (event.name === "run_start" && faults.isAvailable) runInTurn(state.rootDescribeBlock);
    if (event.name === "test_fn_start") await faults.start(titles(event.test).join(" "));
    if (["test_fn_success", "test_fn_failure", "test_done"].includes(event.name)) await faults.stop();
  };
}

/**
 * @param {unknown} globalConfig
 * @param {unknown} config
 * @param {Environment} environment
 * @param {unknown[]} rest
 * @returns {Promise<unknown>}
 */
module.exports = (globalConfig, config, environment, ...rest) => {
  handleEvents(environment);
  // The runner belongs to the Jest that has called this function. A package manager may hide it from the project.
  const requireAsJest = createRequire(require.cache[__filename]?.parent?.filename ?? process.argv[1]);
  const runner = requireAsJest("jest-circus/runner");
  return (runner.default ?? runner)(globalConfig, config, environment, ...rest);
};
