/** The first view, which shows the health and activity of the server. */
import { useState } from 'preact/hooks';
import type { Sample } from '../../load-sample.ts';
import type { LiveStats } from '../live-stats.ts';
import { RANGES, type Range } from '../sample-history.ts';
import type { ServerApi } from '../server-api.ts';
import type { InfoFields, ServerSnapshot } from '../server-snapshot.ts';
import { percent, shortBytes, shortMicros, shortNumber } from '../units.ts';
import { BusiestCommands } from './busiest-commands.tsx';
import type { Line } from './chart-options.ts';
import { CompressionCard } from './compression-card.tsx';
import { DiagnosisCards } from './diagnosis-cards.tsx';
import { ErrorsCard } from './errors-card.tsx';
import { MemoryCard } from './memory-card.tsx';
import { MemoryRules } from './memory-rules.tsx';
import { PersistenceCard } from './persistence-card.tsx';
import { FsyncTable, ShardTable, WorkerTable } from './shard-table.tsx';
import { TimeChart } from './time-chart.tsx';

const COMMANDS: Line[] = [{ measure: 'commands', label: 'per second', color: 'blue' }];
const LATENCY: Line[] = [
  { measure: 'median', label: 'median', color: 'low' },
  { measure: 'p99', label: '99 %', color: 'middle' },
  { measure: 'p999', label: '99.9 %', color: 'high' },
];
const MEMORY: Line[] = [
  { measure: 'memory', label: 'data', color: 'violet' },
  { measure: 'resident', label: 'resident', color: 'green' },
];
const HITS: Line[] = [{ measure: 'hitRatio', label: 'of all reads', color: 'green' }];
const NETWORK: Line[] = [
  { measure: 'received', label: 'in', color: 'blue' },
  { measure: 'sent', label: 'out', color: 'orange' },
];
const CLIENTS: Line[] = [{ measure: 'clients', label: 'connected', color: 'blue' }];
const ERRORS: Line[] = [{ measure: 'errors', label: 'per second', color: 'red' }];
const REMOVED: Line[] = [
  { measure: 'evicted', label: 'evicted', color: 'orange' },
  { measure: 'expired', label: 'expired', color: 'blue' },
];

/** Shows the charts and cards of `live`, and nothing before its first snapshot. */
export function Overview({ live, api }: { live: LiveStats; api: ServerApi }) {
  const { now, before } = live.state.value;
  const [range, setRange] = useState<Range>(RANGES[0]);
  if (now === null) return null;
  return (
    <>
      <DiagnosisCards diagnosis={live.diagnosis.value} />
      <RangeChoice range={range} onChange={setRange} />
      <div class="cards">
        <Charts now={now} samples={live.history.samples(range)} rangeMs={range.ms} />
        <div class="column">
          <BusiestCommands before={before} now={now} />
          <ErrorsCard info={now.info} />
          <PersistenceCard now={now} />
          <FsyncTable before={before} now={now} />
        </div>
        <div class="column">
          <ShardTable before={before} now={now} />
          <WorkerTable before={before} now={now} />
          <MemoryCard info={now.info} />
          <CompressionCard info={now.info} api={api} />
          <MemoryRules info={now.info} />
        </div>
      </div>
    </>
  );
}

function RangeChoice({ range, onChange }: { range: Range; onChange: (range: Range) => void }) {
  return (
    <fieldset class="choice range">
      <legend class="unseen">Time shown in the charts</legend>
      {RANGES.map((one) => (
        <label key={one.name}>
          <input type="radio" name="range" checked={one === range} onChange={() => onChange(one)} />
          <span>{one.name}</span>
        </label>
      ))}
    </fieldset>
  );
}

function limitNote(info: InfoFields): string {
  const [maxmemory, container] = [info.number('maxmemory'), info.number('container_memory_limit')];
  if (maxmemory !== 0) return `limit ${shortBytes(maxmemory)}`;
  return container === 0 ? 'no limit' : `container ${shortBytes(container)}`;
}

function Charts({ now, ...shown }: { now: ServerSnapshot; samples: readonly Sample[]; rangeMs: number }) {
  return (
    <>
      <TimeChart title="Commands" lines={COMMANDS} format={shortNumber} {...shown} />
      <TimeChart title="Time per command" lines={LATENCY} format={shortMicros} isLogarithmic {...shown} />
      <TimeChart title="Memory" lines={MEMORY} format={shortBytes} isBytes note={limitNote(now.info)} {...shown} />
      <TimeChart title="Hit ratio" lines={HITS} format={percent} highest={1} {...shown} />
      <TimeChart title="Network" lines={NETWORK} format={(bytes) => `${shortBytes(bytes)}/s`} isBytes {...shown} />
      <TimeChart title="Clients" lines={CLIENTS} format={shortNumber} {...shown} />
      <TimeChart title="Errors" lines={ERRORS} format={shortNumber} {...shown} />
      <TimeChart title="Removed keys" lines={REMOVED} format={shortNumber} note="per second" {...shown} />
    </>
  );
}
