/**
 * Shows a breakdown of the process's memory, its usage relative to the container limit, and defragmentation activity.
 */
import { Fact, Part } from '../card-parts.tsx';
import type { InfoFields } from '../server-snapshot.ts';
import { percent, shortBytes, shortDuration, shortNumber } from '../units.ts';

/** These fields of INFO add up to the resident size. */
const RESIDENT_PARTS = [
  ['Data', 'allocator_allocated'],
  ['Fragmentation', 'allocator_frag_bytes'],
  ['Free pages', 'allocator_rss_bytes'],
  ['Logs, snapshots', 'mem_logs_and_snapshots'],
  ['Runtime', 'mem_runtime'],
] as const;

/**
 * The fraction of the data limit that counts as full. It is below 1, because eviction keeps the data just under the
 * limit.
 */
const FULL_SHARE = 0.99;

/** Shows the memory card. The container section appears only if the container has a memory limit. */
export function MemoryCard({ info }: { info: InfoFields }) {
  return (
    <section class="card" aria-labelledby="process-memory">
      <header>
        <h2 id="process-memory">Process memory</h2>
      </header>
      <Part title="Resident" state={shortBytes(info.number('used_memory_rss'))}>
        {RESIDENT_PARTS.map(([name, field]) => (
          <Fact key={field} name={name}>
            {shortBytes(info.number(field))}
          </Fact>
        ))}
      </Part>
      <Container info={info} />
      <Defragmentation info={info} />
    </section>
  );
}

function Container({ info }: { info: InfoFields }) {
  const limit = info.number('container_memory_limit');
  if (limit === 0) return null;
  const used = info.number('container_memory_used');
  const maxData = info.number('container_max_data');
  const isFull = info.number('allocator_allocated') >= FULL_SHARE * maxData;
  const state = isFull ? 'full: writes evict keys or are refused' : 'below the limit';
  return (
    <Part title="Container" state={state} isBad={isFull} progress={Math.min(used / limit, 1)}>
      <Fact name="Limit">{shortBytes(limit)}</Fact>
      <Fact name="Used">{shortBytes(used)}</Fact>
      <Fact name="Data can grow to">{shortBytes(maxData)}</Fact>
    </Part>
  );
}

function Defragmentation({ info }: { info: InfoFields }) {
  const effort = info.number('active_defrag_running');
  return (
    <Part title="Defragmentation" state={effort === 0 ? 'not running' : `${percent(effort / 100)} of a worker`}>
      <Fact name="Blocks moved">{shortNumber(info.number('active_defrag_hits'))}</Fact>
      <Fact name="Time active">{shortDuration(info.number('total_active_defrag_time') / 1000)}</Fact>
    </Part>
  );
}
