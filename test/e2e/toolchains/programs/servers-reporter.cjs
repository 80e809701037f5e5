/**
 * A Jest reporter that prints how many shared buffers remain allocated after the copies of kept-servers.mjs have run.
 */
const { setTimeout: pause } = require('node:timers/promises');

const ATTEMPTS = 50;
/** Small buffers are ignored, because each server's clock, which takes a few bytes, stays allocated. */
const isLarge = (memory) => memory.deref()?.byteLength > 4096;

module.exports = class {
  async onRunComplete() {
    // Retry the collection, because a mock detects the end of its test file with a short delay.
    for (let i = 0; i < ATTEMPTS && globalThis.memories.some(isLarge); i++) {
      await pause(100);
      globalThis.gc();
    }
    console.log(`${globalThis.memories.filter(isLarge).length} of ${globalThis.memories.length} buffers are left`);
  }
};
