/** Runs a search or an aggregation on an index, and shows its result in pages. */
import { useState } from 'preact/hooks';
import { beginningOf, bytesOfText, shownBytes } from '../byte-string.ts';
import { wordsOf } from '../console/command-line.ts';
import { KeyLink } from '../key-link.tsx';
import { PermittedApi } from '../permitted-api.ts';
import { Refusal } from '../refusal.tsx';
import { type Login, type Reply, ServerApi } from '../server-api.ts';
import { wholeNumber } from '../units.ts';
import {
  commandOf,
  type IndexInfo,
  PAGE_ROWS,
  type ResultPage,
  resultPageOf,
  type SearchRequest,
} from './search-model.ts';

const SHOWN_BYTES = 200;

/** Builds the query from the form. Returns an Error if the input is invalid. */
function questionOf(form: FormData): SearchRequest | Error {
  const steps = wordsOf(String(form.get('steps')));
  if (steps === null) return new Error('A quote in the steps is not closed.');
  if (steps.some((word) => /^withcursor$/i.test(word))) return new Error('Use the console for cursors.');
  const query = bytesOfText(String(form.get('query')).trim() || '*');
  return { query, steps, dialect: String(form.get('dialect')), offset: 0 };
}

/** Runs one query at a time as the user of `login`. Unlike the page's own requests, it counts as load in the charts. */
export function QueryCard({ login, index }: { login: Login; index: IndexInfo }) {
  const [outcome, setOutcome] = useState<{ question: SearchRequest; page: ResultPage } | Error | null>(null);
  const [isRunning, setIsRunning] = useState(false);
  const ask = async (question: SearchRequest | Error) => {
    if (isRunning) return;
    if (question instanceof Error) return setOutcome(question);
    setIsRunning(true);
    // The user entered this query, so it counts as ordinary load in the charts.
    await new PermittedApi(new ServerApi(login, true))
      .run(commandOf(index, question))
      .then((reply) => ({ question, page: resultPageOf(index, question, reply) }))
      .then(setOutcome, setOutcome);
    setIsRunning(false);
  };
  return (
    <section class="card query" aria-labelledby="query" aria-busy={isRunning}>
      <header>
        <h2 id="query">Try a query</h2>
      </header>
      <QueryForm isRunning={isRunning} onAsk={ask} />
      {outcome instanceof Error ? <Refusal error={outcome} /> : outcome && <Result {...outcome} onAsk={ask} />}
    </section>
  );
}

function QueryForm({ isRunning, onAsk }: { isRunning: boolean; onAsk: (question: SearchRequest | Error) => void }) {
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        onAsk(questionOf(new FormData(event.currentTarget)));
      }}
    >
      <label>
        Query
        <input name="query" placeholder="*" autocomplete="off" spellcheck={false} />
      </label>
      <label>
        Steps, to aggregate
        <input name="steps" placeholder="GROUPBY 1 @city REDUCE COUNT 0 AS n" autocomplete="off" spellcheck={false} />
      </label>
      <select name="dialect" aria-label="Dialect">
        <option value="2">Dialect 2</option>
        <option value="1">Dialect 1</option>
      </select>
      <button type="submit" class="main" disabled={isRunning}>
        Run
      </button>
    </form>
  );
}

function shownValue(value: Reply | undefined): string {
  const bytes = [value ?? ''].flat().join(', ');
  return shownBytes(beginningOf(bytes, SHOWN_BYTES)) + (bytes.length > SHOWN_BYTES ? ' …' : '');
}

interface ResultProps {
  readonly question: SearchRequest;
  readonly page: ResultPage;
  readonly onAsk: (question: SearchRequest) => void;
}

function Result({ question, page, onAsk }: ResultProps) {
  const { offset } = question;
  const end = offset + page.rows.length;
  const hasMore = page.rows.length === PAGE_ROWS && end < page.total;
  const turn = (rows: number) => () => onAsk({ ...question, offset: offset + rows });
  return (
    <div class="value">
      <header>
        <p role="status">
          {end === offset ? 'Nothing found.' : `${offset + 1} to ${end} of ${wholeNumber(page.total)}`}
        </p>
        <div class="buttons">
          <button type="button" disabled={offset === 0} onClick={turn(-PAGE_ROWS)}>
            Previous
          </button>
          <button type="button" disabled={!hasMore} onClick={turn(PAGE_ROWS)}>
            Next
          </button>
        </div>
      </header>
      {end === offset ? null : <Rows page={page} />}
    </div>
  );
}

function Rows({ page: { columns, rows } }: { page: ResultPage }) {
  return (
    <div class="scrolls">
      <table aria-label="Result">
        <thead>
          <tr>
            {rows[0].key === null ? null : <th scope="col">Key</th>}
            {columns.map((name) => (
              <th key={name} scope="col">
                <bdi>{shownBytes(name)}</bdi>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ key, values }, i) => (
            <tr key={key ?? i}>
              {key === null ? null : (
                <th scope="row">
                  <KeyLink name={key} />
                </th>
              )}
              {columns.map((name) => (
                <td key={name}>
                  <bdi>{shownValue(values.get(name))}</bdi>
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
