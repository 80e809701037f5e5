/** Hints to the CPU that this thread is in a spin loop. */
export const spinPause = (): void => Atomics.pause();
