/** Runs code with a nearly exhausted call stack. */

/** Calls `run` below `words` arguments, which take 8 bytes of stack each. */
function below<Result>(words: number, run: () => Result): Result {
  return Reflect.apply(run, undefined, new Array(words));
}

/** Calls `run` with about `bytes` bytes of stack left. */
export function withStackLeft<Result>(bytes: number, run: () => Result): Result {
  const nothing = (): void => {};
  // Compile the function first, because compiling needs additional stack.
  nothing();
  let freeWords = 0;
  for (let step = 2 ** 19; step >= 16; step /= 2) {
    try {
      below(freeWords + step, nothing);
      freeWords += step;
    } catch {
      // That many arguments do not fit.
    }
  }
  return below(freeWords - bytes / 8, run);
}
