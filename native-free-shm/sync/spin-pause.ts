/** Tells the processor that this thread spins. Does nothing before Node.js 24, where the bare loop spins. */
export const spinPause: () => void = typeof Atomics.pause === 'function' ? () => Atomics.pause() : () => {};
