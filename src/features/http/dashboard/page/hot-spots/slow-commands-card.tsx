/** The slow log, with the clients that sent the commands. */
import { type Bytes, shownBytes } from '../byte-string.ts';
import type { PermittedApi } from '../permitted-api.ts';
import { usePolled } from '../polled-answer.ts';
import { Refusal } from '../refusal.tsx';
import type { Reply } from '../server-api.ts';
import { shortDuration, shortMicros } from '../units.ts';

const SHOWN = 30;

interface SlowCommand {
  readonly id: number;
  readonly unixSeconds: number;
  readonly micros: number;
  readonly words: readonly Bytes[];
  readonly address: Bytes;
  readonly clientName: Bytes;
}

async function readSlowLog(api: PermittedApi): Promise<SlowCommand[]> {
  const entries = (await api.runRedacted(['SLOWLOG', 'GET', SHOWN])) as Reply[][];
  return entries.map(([id, unixSeconds, micros, words, address, clientName]) => ({
    id: Number(id),
    unixSeconds: Number(unixSeconds),
    micros: Number(micros),
    words: words as Bytes[],
    address: String(address),
    clientName: String(clientName),
  }));
}

/** Polls the 30 newest slow log entries every two seconds. Their ages are computed with the browser's clock. */
export function SlowCommandsCard({ api }: { api: PermittedApi }) {
  const { value, error } = usePolled(2000, () => readSlowLog(api));
  return (
    <section class="card slow-commands" aria-labelledby="slow-commands">
      <header>
        <h2 id="slow-commands">Slow commands</h2>
        <span class="quiet">newest first</span>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {value?.length === 0 ? (
        <p class="empty">None. The slowlog-log-slower-than setting defines the threshold.</p>
      ) : null}
      {value === null || value.length === 0 ? null : <SlowLog entries={value} />}
    </section>
  );
}

function SlowLog({ entries }: { entries: readonly SlowCommand[] }) {
  const nowSeconds = Date.now() / 1000;
  return (
    <table>
      <thead>
        <tr>
          <th scope="col" class="number">
            Duration
          </th>
          <th scope="col">Command</th>
          <th scope="col">Client</th>
          <th scope="col" class="number">
            Age
          </th>
        </tr>
      </thead>
      <tbody>
        {entries.map(({ id, unixSeconds, micros, words, address, clientName }) => (
          <tr key={id}>
            <td class="number strong">{shortMicros(micros)}</td>
            <td class="code">
              <div title={words.map(shownBytes).join(' ')}>{words.map(shownBytes).join(' ')}</div>
            </td>
            <td>
              {clientName === '' ? null : <bdi>{shownBytes(clientName)} </bdi>}
              <span class="quiet">{shownBytes(address)}</span>
            </td>
            <td class="number">{shortDuration(nowSeconds - unixSeconds)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
