/** Shows where the memory of the process is, how near it is to its container's limit, and what defragmentation does. */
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

/** The data of a server that evicts stays just below its bound, so this share of the bound counts as full. */
const FULL_SHARE = 0.99;

/** Shows the card. It has a part for the container only if that has a limit. */
export function MemoryCard({ info }: { info: InfoFields }) {
  return (
    <section class="card" aria-labelledby="process-memory">
      <header>
        <h2 id="process-memory">Memory of the process</h2>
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
  const state = isFull ? 'full: writes evict keys or are refused' : 'has room';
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
