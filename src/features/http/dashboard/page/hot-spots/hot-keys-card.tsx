/**
 * The keys that use the most CPU time and traffic (HOTKEYS). Tracking costs time, so the server does it only on
 * request.
 */
import { useState } from 'preact/hooks';
import { KeyLink } from '../key-link.tsx';
import { LoadBar } from '../load-bar.tsx';
import type { PermittedApi } from '../permitted-api.ts';
import { usePolled } from '../polled-answer.ts';
import { Refusal } from '../refusal.tsx';
import { type Command, pairsOf, type Reply } from '../server-api.ts';
import { shortBytes, shortDuration, shortMicros } from '../units.ts';
import { ANY_DB } from '../view-route.ts';

const TRACKED_SECONDS = 60;
const START: Command = ['HOTKEYS', 'START', 'METRICS', 2, 'CPU', 'NET', 'COUNT', 10, 'DURATION', TRACKED_SECONDS];

type HotKeysReport = ReadonlyMap<string, Reply>;

/** Returns `no tracking` if the server has never tracked keys or has discarded the results. */
async function readReport(api: PermittedApi): Promise<HotKeysReport | 'no tracking'> {
  const reply = await api.runRedacted(['HOTKEYS', 'GET']);
  return Array.isArray(reply) ? new Map(pairsOf(reply[0])) : 'no tracking';
}

/** Polls HOTKEYS GET every second. Its button starts tracking for a minute, or stops it. */
export function HotKeysCard({ api, mayTrack }: { api: PermittedApi; mayTrack: boolean }) {
  const { value, error, refresh } = usePolled(1000, () => readReport(api));
  const [refusal, setRefusal] = useState<Error | null>(null);
  const isTracking = value instanceof Map && value.get('tracking-active') === 1;
  const change = async (command: Command) => {
    setRefusal(null);
    await api.run(command).catch(setRefusal);
    refresh();
  };
  return (
    <section class="card hot-keys" aria-labelledby="hot-keys">
      <header>
        <h2 id="hot-keys">Hot keys</h2>
        {value instanceof Map ? <span class="quiet">{trackedText(value)}</span> : null}
        {error !== null || !mayTrack ? null : isTracking ? (
          <button type="button" onClick={() => change(['HOTKEYS', 'STOP'])}>
            Stop
          </button>
        ) : (
          <button type="button" onClick={() => change(START)}>
            Track for a minute
          </button>
        )}
      </header>
      {(refusal ?? error) === null ? null : <Refusal error={(refusal ?? error)!} />}
      {value instanceof Map ? <Report report={value} /> : null}
      {value === 'no tracking' ? (
        <p class="empty">
          See which keys use the most CPU time and network traffic. Tracking slows commands down slightly.
        </p>
      ) : null}
    </section>
  );
}

function numberOf(report: HotKeysReport, name: string): number {
  return Number(report.get(name) ?? 0);
}

function trackedText(report: HotKeysReport): string {
  const seconds = shortDuration(numberOf(report, 'collection-duration-ms') / 1000);
  if (report.get('tracking-active') === 1) return `tracked for ${seconds}`;
  const began = new Date(numberOf(report, 'collection-start-time-unix-ms'));
  return `${seconds} from ${began.toLocaleTimeString('en-GB')}`;
}

function Report({ report }: { report: HotKeysReport }) {
  return (
    <div class="columns">
      <Ranking
        title="By time"
        keys={pairsOf(report.get('by-cpu-time-us') ?? null)}
        total={numberOf(report, 'all-commands-all-slots-us')}
        format={shortMicros}
      />
      <Ranking
        title="By traffic"
        keys={pairsOf(report.get('by-net-bytes') ?? null)}
        total={numberOf(report, 'net-bytes-all-commands-all-slots')}
        format={shortBytes}
      />
    </div>
  );
}

interface RankingProps {
  readonly title: string;
  readonly keys: readonly [string, Reply][];
  readonly total: number;
  readonly format: (value: number) => string;
}

function Ranking({ title, keys, total, format }: RankingProps) {
  return (
    <table>
      <thead>
        <tr>
          <th scope="col">{title}</th>
          <th scope="col" class="number">
            Sum
          </th>
          <th scope="col">Share of total</th>
        </tr>
      </thead>
      <tbody>
        {keys.map(([name, sum]) => (
          <tr key={name}>
            <th scope="row">
              <KeyLink db={ANY_DB} name={name} />
            </th>
            <td class="number">{format(Number(sum))}</td>
            <td>
              <LoadBar share={total === 0 ? 0 : Math.min(1, Number(sum) / total)} />
            </td>
          </tr>
        ))}
        {keys.length === 0 ? (
          <tr>
            <td colSpan={3} class="empty">
              No key that you may read was used.
            </td>
          </tr>
        ) : null}
      </tbody>
    </table>
  );
}
