/** Synthetic embeddings for the benchmarks of vector search. Every run gets the same numbers. */

const TOPICS = 200;

let state = 1;
function random(): number {
  state = (Math.imul(state, 1664525) + 1013904223) | 0;
  return state / 2 ** 31;
}

/**
 * Returns a function that gives the blob of vector i. Each is a mixture of two topics with noise, as embeddings are.
 */
export function makeVectors(count: number, dimensions: number): (i: number) => Buffer {
  const topics = Array.from({ length: TOPICS }, () => Float32Array.from({ length: dimensions }, random));
  const all = new Float32Array(count * dimensions);
  for (let at = 0; at < all.length;) {
    const [a, b] = [0, 1].map(() => topics[Math.floor(((random() + 1) / 2) * TOPICS)]);
    const share = Math.abs(random());
    for (let i = 0; i < dimensions; i++) all[at++] = a[i] + share * b[i] + random() / 2;
  }
  return (i) => Buffer.from(all.buffer, i * dimensions * 4, dimensions * 4);
}
