/** Shows the consumer groups of a stream, with their lag and the pending entries of their consumers. */
import { useState } from 'preact/hooks';
import { type Bytes, shownName } from '../byte-string.ts';
import { usePolled } from '../polled-answer.ts';
import { Refusal } from '../refusal.tsx';
import { type Command, pairsOf, type Reply } from '../server-api.ts';
import { shortDuration, wholeNumber } from '../units.ts';
import type { ShownKey } from './shown-key.ts';

const EVERY_MS = 3000;
const SHOWN = 100;

/** Polls a command that replies with a list of maps, such as XINFO GROUPS, and converts each map to an object. */
function useRecords({ api, db }: ShownKey, command: Command) {
  return usePolled(EVERY_MS, async () =>
    ((await api.run(command, db)) as Reply[]).map((record) => Object.fromEntries(pairsOf(record))),
  );
}

function Head({ columns: [first, ...numbers] }: { columns: readonly string[] }) {
  return (
    <thead>
      <tr>
        <th scope="col">{first}</th>
        {numbers.map((name) => (
          <th key={name} scope="col" class="number">
            {name}
          </th>
        ))}
      </tr>
    </thead>
  );
}

function Title({ text, count }: { text: string; count: number }) {
  return (
    <header>
      <h3>{text}</h3>
      {count > SHOWN ? <span class="quiet">{`the first ${SHOWN} of ${wholeNumber(count)}`}</span> : null}
    </header>
  );
}

/** Polls every three seconds, and shows nothing for a stream without groups. */
export function ConsumerGroups(shown: ShownKey) {
  const { value, error } = useRecords(shown, ['XINFO', 'GROUPS', shown.name]);
  const [chosen, setChosen] = useState<Bytes | null>(null);
  if (error !== null) return <Refusal error={error} />;
  if (value === null || value.length === 0) return null;
  return (
    <section class="value consumer-groups" aria-label="Consumer groups">
      <Title text="Consumer groups" count={value.length} />
      <table>
        <Head columns={['Group', 'Consumers', 'Pending', 'Not delivered', 'Last delivered']} />
        <tbody>
          {value.slice(0, SHOWN).map(({ name, consumers, pending, lag, 'last-delivered-id': lastId }) => (
            <tr key={name}>
              <th scope="row">
                <button
                  type="button"
                  aria-expanded={name === chosen}
                  onClick={() => setChosen(name === chosen ? null : String(name))}
                >
                  <bdi>{shownName(String(name)) || 'empty name'}</bdi>
                </button>
              </th>
              <td class="number">{wholeNumber(Number(consumers))}</td>
              <td class="number">{wholeNumber(Number(pending))}</td>
              <td class="number">{lag === null ? 'unknown' : wholeNumber(Number(lag))}</td>
              <td class="number code">{lastId}</td>
            </tr>
          ))}
        </tbody>
      </table>
      {chosen === null ? null : <Consumers key={chosen} shown={shown} group={chosen} />}
    </section>
  );
}

function Consumers({ shown, group }: { shown: ShownKey; group: Bytes }) {
  const { value, error } = useRecords(shown, ['XINFO', 'CONSUMERS', shown.name, group]);
  if (error !== null) return <Refusal error={error} />;
  if (value === null) return null;
  if (value.length === 0) return <p class="empty">This group has no consumers.</p>;
  const busiest = value.toSorted((a, b) => Number(b['pending']) - Number(a['pending'])).slice(0, SHOWN);
  return (
    <div class="value">
      <Title text={`Consumers of ${shownName(group)}`} count={value.length} />
      <table>
        <Head columns={['Consumer', 'Pending', 'Idle']} />
        <tbody>
          {busiest.map(({ name, pending, idle }) => (
            <tr key={name}>
              <th scope="row">
                <bdi>{shownName(String(name))}</bdi>
              </th>
              <td class="number">{wholeNumber(Number(pending))}</td>
              <td class="number">{shortDuration(Number(idle) / 1000)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
