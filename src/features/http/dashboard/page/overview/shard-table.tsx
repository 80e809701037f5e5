/** Shows the contents of each shard, and the load of shards and threads. */
import { Fact } from '../card-parts.tsx';
import { latchRates, shardRates } from '../live-rates.ts';
import { LoadBar } from '../load-bar.tsx';
import type { ServerSnapshot } from '../server-snapshot.ts';
import { percent, shortBytes, shortMicros, shortNumber } from '../units.ts';

interface Snapshots {
  readonly before: ServerSnapshot | null;
  readonly now: ServerSnapshot;
}

/** Shows the latch overhead, summed over all shards. */
function LatchFacts({ before, now }: Snapshots) {
  const { commandsPerHold, spinning, waitingClients } = latchRates(before ?? now, now);
  return (
    <div class="part">
      <dl>
        <Fact name="Commands per latch acquisition">
          {commandsPerHold === null ? '–' : shortNumber(commandsPerHold)}
        </Fact>
        <Fact name="Busy time lost to latches">{percent(spinning)}</Fact>
        <Fact name="Average clients waiting for latches">{shortNumber(waitingClients)}</Fact>
      </dl>
    </div>
  );
}

/** Shows a row per shard. Loads and waits are means since `before`, and 0 while that is null. */
export function ShardTable({ before, now }: Snapshots) {
  return (
    <section class="card shards" aria-labelledby="shards">
      <header>
        <h2 id="shards">Shards</h2>
      </header>
      <LatchFacts before={before} now={now} />
      <table>
        <thead>
          <tr>
            <th scope="col">Shard</th>
            <th scope="col" class="number">
              Keys
            </th>
            <th scope="col" class="number">
              Memory
            </th>
            <th scope="col">Load</th>
            <th scope="col" class="number">
              Latched
            </th>
            <th scope="col" class="number">
              Latch waits/s
            </th>
          </tr>
        </thead>
        <tbody>
          {shardRates(before ?? now, now).map((shard, i) => (
            <tr key={i}>
              <th scope="row">{i}</th>
              <td class="number">{shortNumber(shard.keys)}</td>
              <td class="number">{shortBytes(shard.bytes)}</td>
              <td>
                <LoadBar share={shard.load} />
              </td>
              <td class="number">{percent(shard.latchUtilization)}</td>
              <td class="number">{shortNumber(shard.latchWaits)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

/** Shows each shard's fsync policy and its mean sync time since `before`. Renders nothing without an AOF. */
export function FsyncTable({ before, now }: Snapshots) {
  if (now.info.number('aof_enabled') !== 1 || now.info.number('raft_enabled') === 1) return null;
  return (
    <section class="card" aria-labelledby="fsync">
      <header>
        <h2 id="fsync">Fsync by shard</h2>
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col">Shard</th>
            <th scope="col">Policy</th>
            <th scope="col" class="number">
              Time per sync
            </th>
            <th scope="col" class="number">
              Not synced
            </th>
          </tr>
        </thead>
        <tbody>
          {shardRates(before ?? now, now).map(({ fsync, syncMicros, unsynced }, i) => (
            <tr key={i}>
              <th scope="row">{i}</th>
              <td>{fsync}</td>
              <td class="number">{syncMicros === null ? '–' : shortMicros(syncMicros)}</td>
              <td class="number">{shortBytes(unsynced)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}

/** Shows a row per worker. Its load is the share of the time since `before` in which its event loop was busy. */
export function WorkerTable({ before, now }: Snapshots) {
  const elapsedMs = before === null ? 0 : now.timeMs - before.timeMs;
  return (
    <section class="card workers" aria-labelledby="workers">
      <header>
        <h2 id="workers">Workers</h2>
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col">Worker</th>
            <th scope="col" class="number">
              Clients
            </th>
            <th scope="col">Load</th>
          </tr>
        </thead>
        <tbody>
          {now.workers.map(({ busyMs, clients }, i) => {
            const busy = busyMs - (before?.workers[i]?.busyMs ?? busyMs);
            return (
              <tr key={i}>
                <th scope="row">{i}</th>
                <td class="number">{shortNumber(clients)}</td>
                <td>
                  <LoadBar share={elapsedMs === 0 ? 0 : Math.min(1, busy / elapsedMs)} />
                </td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </section>
  );
}
