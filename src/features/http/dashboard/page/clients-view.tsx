/** The connections of the server, from CLIENT LIST. */
import { useState } from 'preact/hooks';
import { type Action, ActionDialog } from './action-dialog.tsx';
import { shownBytes } from './byte-string.ts';
import { PermittedApi } from './permitted-api.ts';
import { usePermittedCommands } from './permitted-commands.ts';
import { usePolled } from './polled-answer.ts';
import { Refusal } from './refusal.tsx';
import type { ServerApi } from './server-api.ts';
import { textsOf } from './server-snapshot.ts';
import { shortBytes, shortDuration, shortNumber, wholeNumber } from './units.ts';

type Client = Readonly<Record<string, string>>;

/**
 * The polling interval. It is longer than that of the charts, because CLIENT LIST is large on a server with many
 * clients.
 */
const EVERY_MS = 5000;
const SHOWN = 100;
const FLAG_NAMES = Object.entries({
  S: 'replica',
  M: 'master',
  P: 'subscriber',
  O: 'monitor',
  b: 'blocked',
  x: 'in MULTI',
});
/** The columns by which the table can be sorted. */
const NUMBERS = [
  { name: 'Commands', field: 'tot-cmds', format: shortNumber },
  { name: 'Memory', field: 'tot-mem', format: shortBytes },
  { name: 'Output buffer', field: 'omem', format: shortBytes },
  { name: 'Age', field: 'age', format: shortDuration },
  { name: 'Idle', field: 'idle', format: shortDuration },
];

async function readClients(api: ServerApi): Promise<Client[]> {
  const lines = String(await new PermittedApi(api).run(['CLIENT', 'LIST'])).split('\n');
  // The dashboard's own connections stay in the list, because any client can claim to be one of them.
  return lines.filter((line) => line !== '').map((line) => textsOf(line, ' '));
}

function matches(client: Client, text: string): boolean {
  return ['addr', 'name', 'user', 'cmd', 'lib-name'].some((field) => client[field]?.toLowerCase().includes(text));
}

/** Polls every five seconds, and shows the first 100 clients that match the filter, in the chosen order. */
export function ClientsView({ api }: { api: ServerApi }) {
  const { value, error, refresh } = usePolled(EVERY_MS, () => readClients(api));
  const [text, setText] = useState('');
  const [order, setOrder] = useState(NUMBERS[0].field);
  const [action, setAction] = useState<Action | null>(null);
  const mayKill = usePermittedCommands().has('client|kill');
  const found = (value ?? []).filter((client) => matches(client, text.toLowerCase()));
  const shown = found.sort((a, b) => Number(b[order]) - Number(a[order])).slice(0, SHOWN);
  return (
    <section class="card client-list" aria-labelledby="client-list">
      <header>
        <h2 id="client-list">Connections</h2>
        {value === null ? null : (
          <span class="quiet">
            {shown.length < value.length ? `${shown.length} of ` : ''}
            {wholeNumber(value.length)}
          </span>
        )}
        <input
          type="search"
          aria-label="Filter"
          placeholder="Address, name, user or command"
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </header>
      {error === null ? null : <Refusal error={error} />}
      {value !== null && shown.length === 0 ? <p class="empty">No client{text === '' ? 's' : ' matches'}.</p> : null}
      {shown.length === 0 ? null : (
        <div class="scrolls">
          <table>
            <Columns order={order} onOrder={setOrder} />
            <tbody>
              {shown.map((client) => (
                <Row
                  key={client['id']}
                  client={client}
                  onClose={mayKill ? () => setAction(disconnect(api, client, refresh)) : null}
                />
              ))}
            </tbody>
          </table>
        </div>
      )}
      {action === null ? null : <ActionDialog action={action} onClose={() => setAction(null)} />}
    </section>
  );
}

function Columns({ order, onOrder }: { order: string; onOrder: (field: string) => void }) {
  return (
    <thead>
      <tr>
        <th scope="col">Client</th>
        <th scope="col">User</th>
        <th scope="col">Last command</th>
        {NUMBERS.map(({ name, field }) => (
          <th key={field} scope="col" class="number" aria-sort={field === order ? 'descending' : undefined}>
            <button type="button" onClick={() => onOrder(field)}>
              {name}
            </button>
          </th>
        ))}
        <th scope="col">
          <span class="unseen">Actions</span>
        </th>
      </tr>
    </thead>
  );
}

/** Shows a client, with a button that disconnects it unless `onClose` is null. */
function Row({ client, onClose }: { client: Client; onClose: (() => void) | null }) {
  const library = `${client['lib-name']} ${client['lib-ver']}`.trim();
  return (
    <tr>
      <th scope="row">
        <bdi class="strong">{shownBytes(client['name'])}</bdi> <span class="code">{shownBytes(client['addr'])}</span>{' '}
        <bdi class="quiet">{shownBytes(library)}</bdi>
      </th>
      <td>
        <bdi>{shownBytes(client['user'])}</bdi>
      </td>
      <td>
        {client['cmd'] === 'NULL' ? '' : client['cmd'].replace('|', ' ').toUpperCase()}{' '}
        {FLAG_NAMES.filter(([letter]) => client['flags'].includes(letter)).map(([, name]) => (
          <span key={name} class="tag">
            {name}
          </span>
        ))}
      </td>
      {NUMBERS.map(({ field, format }) => (
        <td key={field} class="number">
          {format(Number(client[field]))}
        </td>
      ))}
      <td class="changes">
        {onClose === null ? null : (
          <button type="button" class="danger" onClick={onClose}>
            Disconnect
          </button>
        )}
      </td>
    </tr>
  );
}

function disconnect(api: ServerApi, client: Client, onDone: () => void): Action {
  return {
    title: 'Disconnect this client?',
    text: shownBytes(`${client['name']} ${client['addr']}`.trim()),
    confirm: 'Disconnect',
    isDangerous: true,
    run: () => new PermittedApi(api).run(['CLIENT', 'KILL', 'ID', client['id']]).then(onDone),
  };
}
