/** A reporter for Jest that prints how much shared memory the copies of kept-servers.mjs have left. */
const { setTimeout: pause } = require('node:timers/promises');

const ATTEMPTS = 50;
/** A server's clock stays, which is a few bytes. */
const isLarge = (memory) => memory.deref()?.byteLength > 4096;

module.exports = class {
  async onRunComplete() {
    // A mock notices a little later that its file has ended.
    for (let i = 0; i < ATTEMPTS && globalThis.memories.some(isLarge); i++) {
      await pause(100);
      globalThis.gc();
    }
    console.log(`${globalThis.memories.filter(isLarge).length} of ${globalThis.memories.length} buffers are left`);
  }
};
