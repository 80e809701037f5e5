/** The error replies by their code, from INFO errorstats. */

import { shownBytes } from '../byte-string.ts';
import type { InfoFields } from '../server-snapshot.ts';
import { wholeNumber } from '../units.ts';

const SHOWN = 8;

/** Shows the eight most frequent codes, and nothing if there has been no error. */
export function ErrorsCard({ info }: { info: InfoFields }) {
  const codes = info.groups('errorstat_').sort(([, a], [, b]) => b['count'] - a['count']);
  if (codes.length === 0) return null;
  return (
    <section class="card" aria-labelledby="error-codes">
      <header>
        <h2 id="error-codes">Errors by code</h2>
        <span class="quiet">since startup or CONFIG RESETSTAT</span>
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col">Code</th>
            <th scope="col" class="number">
              Replies
            </th>
          </tr>
        </thead>
        <tbody>
          {codes.slice(0, SHOWN).map(([code, { count }]) => (
            <tr key={code}>
              <th scope="row">{shownBytes(code)}</th>
              <td class="number">{wholeNumber(count)}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
