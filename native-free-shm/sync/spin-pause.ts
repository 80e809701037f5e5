/** Hints to the CPU that this thread is in a spin loop (`Atomics.pause`). A no-op before Node.js 24. */
export const spinPause: () => void = typeof Atomics.pause === 'function' ? () => Atomics.pause() : () => {};
