/** Measures how long an element takes from RPUSH to a client that waits for it in BLPOP. */
import type { RespClient } from '../../test/support/resp-client.ts';

/** Microseconds from sending each RPUSH until the waiting client has its reply. One push at a time. */
export async function handOver(sink: RespClient, pusher: RespClient, pushes: number): Promise<number[]> {
  const micros: number[] = [];
  for (let i = 0; i < pushes; i++) {
    const taken = sink.call('BLPOP', 'queue', 0);
    // after two round trips of this client the other one is blocked
    await pusher.call('PING');
    await pusher.call('PING');
    const began = performance.now();
    const pushed = pusher.call('RPUSH', 'queue', 'x');
    await taken;
    micros.push((performance.now() - began) * 1000);
    await pushed;
  }
  return micros;
}
