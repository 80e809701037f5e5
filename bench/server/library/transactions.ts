/**
 * `npm run bench -- transactions`: compares money transfers per second in `db.transaction()` and node:sqlite at equal
 * durability. It measures the built package. The files are created in TMPDIR, which must be on a disk and not a tmpfs.
 *
 *   --accounts 1000,100000    --rounds 5    --turn-ms 600
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { ResultPage } from '../../support/result-page.ts';
import { positiveNumber, tableHead, tableLine } from '../../support/run-options.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';
import { type Bank, type Durability, INITIAL_BALANCE, type Role } from './banks.ts';

const SQLITE = 'node:sqlite';
const ROLES: readonly Role[] = ['owner', 'ownThread', 'joined process'];
const DURABILITIES: readonly (readonly [Durability, string])[] = [
  ['memory', 'in memory'],
  ['everysec', '`everysec`; WAL, `synchronous=NORMAL`'],
  ['always', '`always`; WAL, `synchronous=FULL`'],
];
/** The event loop runs after each batch, so that the measurement includes work that a store defers. */
const TRANSFERS_PER_BATCH = 100;
/** The warm-up ends at either limit. V8 optimizes code after a number of calls, which takes a slow store longer. */
const WARM_UP = { transfers: 40_000, ms: 10_000 };
const CHECKED_ACCOUNTS = 1000;

const { values: options } = parseArgs({
  options: {
    accounts: { type: 'string', default: '1000,100000' },
    rounds: { type: 'string', default: '5' },
    'turn-ms': { type: 'string', default: '600' },
  },
});
const accountCounts = options.accounts.split(',').map((text) => positiveNumber('accounts', text));
const rounds = positiveNumber('rounds', options.rounds);
const turnMs = positiveNumber('turn-ms', options['turn-ms']);

interface Contender {
  readonly name: string;
  readonly bank: Bank;
  /** The balance that each account must have. */
  readonly expected: Float64Array;
}

async function measure({ bank, expected }: Contender, maxMs = turnMs, maxTransfers = Infinity): Promise<Stats> {
  const began = performance.now();
  let transfers = 0;
  for (; performance.now() - began < maxMs && transfers < maxTransfers; transfers += TRANSFERS_PER_BATCH) {
    for (let amount = 1; amount <= TRANSFERS_PER_BATCH; amount++) {
      const from = Math.floor(Math.random() * expected.length);
      const to = Math.floor(Math.random() * expected.length);
      bank.transfer(from, to, amount);
      expected[from] -= amount;
      expected[to] += amount;
    }
    await nextIteration();
  }
  return { rate: (transfers * 1000) / (performance.now() - began) };
}

function checkBalances({ name, bank, expected }: Contender): void {
  for (const [account, balance] of expected.subarray(0, CHECKED_ACCOUNTS).entries())
    if (bank.balance(account) !== balance) throw new Error(`${name} has a wrong balance in account ${account}`);
}

/** Returns the median transfers per second, keyed by contender name. */
async function compare(durability: Durability, accounts: number): Promise<Map<string, number>> {
  const packagePath = await bundleLibrary();
  const parent = mkdtempSync(join(tmpdir(), 'skein-transactions-'));
  // A process can join only a server that has an AOF.
  const roles = ROLES.filter((role) => durability !== 'memory' || role !== 'joined process');
  const contenders: Contender[] = [];
  try {
    for (const [at, name] of ([SQLITE, ...roles] as const).entries()) {
      // The query string gives each contender its own instance of the module, which V8 optimizes separately.
      const banks: typeof import('./banks.ts') = await import(`./banks.ts?${durability}-${accounts}-${at}`);
      const common = { directory: join(parent, String(at)), durability, accounts };
      const bank = name === SQLITE ? banks.openSqlite(common) : await banks.openSkein(common, name, packagePath);
      contenders.push({ name, bank, expected: new Float64Array(accounts).fill(INITIAL_BALANCE) });
    }
    for (const contender of contenders) await measure(contender, WARM_UP.ms, WARM_UP.transfers);
    const results = await alternate(contenders, rounds, (contender) => measure(contender));
    contenders.forEach(checkBalances);
    return new Map(results.map(([name, { rate }]) => [name, rate]));
  } finally {
    for (const { bank } of contenders) await bank.close();
    rmSync(parent, { recursive: true, force: true });
  }
}

const page = new ResultPage('transactions', 'Transactions compared with node:sqlite');
page.add(
  '',
  'Transfers per second between random accounts, one at a time. Each transaction has one read and two writes.',
  `Medians of ${rounds} alternating runs of ${turnMs} ms, with the ratio to ${SQLITE} in parentheses, after a warm-up of ${WARM_UP.transfers} transfers or ${WARM_UP.ms / 1000} s.`,
  'SQLite checkpoints and AOF rewrites use their default settings. The goal is a ratio of at least 1 in the owner process, and with `everysec` of 0.25 in a joined process.',
  '',
  tableHead(['durability', 'accounts', SQLITE, ...ROLES, 'goal']),
);
for (const [durability, title] of DURABILITIES)
  for (const accounts of accountCounts) {
    const rates = await compare(durability, accounts);
    const sqlite = rates.get(SQLITE)!;
    const whole = (value: number): string => Math.round(value).toLocaleString('en');
    const cells = ROLES.map((role) => {
      const rate = rates.get(role);
      return rate === undefined ? '–' : `${whole(rate)} (${(rate / sqlite).toFixed(2)})`;
    });
    const isJoinedFast = durability !== 'everysec' || rates.get('joined process')! >= 0.25 * sqlite;
    const goal = rates.get('owner')! >= sqlite && isJoinedFast ? 'met' : '**missed**';
    page.add(tableLine([title, whole(accounts), whole(sqlite), ...cells, goal]));
  }
page.save();
