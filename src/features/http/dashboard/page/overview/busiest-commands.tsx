/** The commands that use the most CPU time. */
import { commandRates } from '../live-rates.ts';
import { LoadBar } from '../load-bar.tsx';
import type { ServerSnapshot } from '../server-snapshot.ts';
import { percent, shortMicros, shortNumber } from '../units.ts';

const SHOWN = 8;

/** Shows the top eight between two snapshots, and none while `before` is null. */
export function BusiestCommands({ before, now }: { before: ServerSnapshot | null; now: ServerSnapshot }) {
  const rates = before === null ? [] : commandRates(before, now).slice(0, SHOWN);
  return (
    <section class="card commands" aria-labelledby="busiest-commands">
      <header>
        <h2 id="busiest-commands">Busiest commands</h2>
      </header>
      {rates.length === 0 ? (
        <p class="empty">No commands at the moment.</p>
      ) : (
        <table>
          <thead>
            <tr>
              <th scope="col">Command</th>
              <th scope="col" class="number">
                Per second
              </th>
              <th scope="col" class="number">
                Mean time
              </th>
              <th scope="col">CPU (one core)</th>
            </tr>
          </thead>
          <tbody>
            {rates.map(({ name, calls, errors, meanMicros, load }) => (
              <tr key={name}>
                <th scope="row">
                  {name}
                  {errors > 0 ? <span class="tag bad">{shortNumber(errors)} errors/s</span> : null}
                </th>
                <td class="number">{shortNumber(calls)}</td>
                <td class="number">{shortMicros(meanMicros)}</td>
                <td>
                  <LoadBar share={load / (rates[0].load || 1)} text={percent(load)} />
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </section>
  );
}
