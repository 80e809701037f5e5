/** Returns true for the seeds of operations/list.ts: three of every seven turns of healthy seeds. */
export function isCalm(seed: number): boolean {
  return seed % 8 >= 4 && (Math.floor(seed / 8) % 7) % 2 === 1;
}
