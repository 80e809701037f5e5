/**
 * Finds starvation in a state graph: an endless schedule that is weakly fair, which means that each thread moves again
 * and again unless it is blocked or has finished. Such a schedule stays in one strongly connected component, so it
 * suffices to examine the components (Tarjan's algorithm, without recursion).
 */
import { type StateGraph, THREAD_BITS, THREAD_COUNT, THREAD_MASK } from './state-graph.ts';

const ALL_THREADS = (1 << THREAD_COUNT) - 1;

/** Returns true if each thread moves within the component, or cannot move in one of its states. */
function isFair({ edges, firstEdges }: StateGraph, members: readonly number[], components: Int32Array): boolean {
  let moving = 0;
  let blocked = 0;
  for (const state of members) {
    let enabled = 0;
    for (let at = firstEdges[state]; at < firstEdges[state + 1]; at++) {
      const bit = 1 << (edges[at] & THREAD_MASK);
      enabled |= bit;
      if (components[edges[at] >> THREAD_BITS] === components[state]) moving |= bit;
    }
    blocked |= ALL_THREADS & ~enabled;
  }
  return moving !== 0 && (moving | blocked) === ALL_THREADS;
}

/** Returns a state on a fair cycle for which `isWaiting` is true, or -1. `isWaiting` must be constant on each cycle. */
export function findFairCycle(graph: StateGraph, isWaiting: (state: number) => boolean): number {
  const { edges, firstEdges, size } = graph;
  const [order, lowest, components] = [0, 0, 0].map(() => new Int32Array(size));
  const nextEdges = firstEdges.slice();
  const path = [0];
  const open: number[] = [];
  for (let visited = 0; path.length > 0;) {
    const state = path[path.length - 1];
    if (order[state] === 0) {
      order[state] = lowest[state] = ++visited;
      open.push(state);
    }
    if (nextEdges[state] < firstEdges[state + 1]) {
      const target = edges[nextEdges[state]] >> THREAD_BITS;
      if (order[target] === 0) path.push(target);
      else {
        if (components[target] === 0) lowest[state] = Math.min(lowest[state], lowest[target]);
        nextEdges[state]++;
      }
      continue;
    }
    path.pop();
    if (lowest[state] !== order[state]) continue;
    const members = open.splice(open.lastIndexOf(state));
    for (const member of members) components[member] = order[state];
    if (isFair(graph, members, components) && isWaiting(state)) return state;
  }
  return -1;
}
