/** The stores of transactions.ts. Each holds accounts, and transfers money with one read and two writes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { createServer } from '../../../src/embedded/embedded-server.ts';
import type { ServerOptions } from '../../../src/embedded/program-api.ts';

/** Large enough that no account runs out of money during a run. */
export const INITIAL_BALANCE = 1_000_000_000;

export type Durability = 'memory' | 'everysec' | 'always';
export type Role = 'owner' | 'ownThread' | 'joined process';

export interface BankOptions {
  /** The bank creates this directory for its files. */
  readonly directory: string;
  readonly durability: Durability;
  readonly accounts: number;
}

export interface Bank {
  transfer(from: number, to: number, amount: number): void;
  balance(account: number): number;
  close(): unknown;
}

/** Opens node:sqlite with prepared statements and integer primary keys, its fastest lookup. */
export function openSqlite({ directory, durability, accounts }: BankOptions): Bank {
  mkdirSync(directory);
  const db = new DatabaseSync(durability === 'memory' ? ':memory:' : join(directory, 'bank.db'));
  if (durability !== 'memory')
    db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = ${durability === 'always' ? 'FULL' : 'NORMAL'}`);
  db.exec('CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)');
  const [begin, commit, rollback] = ['BEGIN IMMEDIATE', 'COMMIT', 'ROLLBACK'].map((sql) => db.prepare(sql));
  const insert = db.prepare('INSERT INTO accounts VALUES (?, ?)');
  const select = db.prepare('SELECT balance FROM accounts WHERE id = ?');
  const add = db.prepare('UPDATE accounts SET balance = balance + ? WHERE id = ?');
  begin.run();
  for (let account = 0; account < accounts; account++) insert.run(account, INITIAL_BALANCE);
  commit.run();
  const balance = (account: number): number => select.get(account)!['balance'] as number;
  const transfer = (from: number, to: number, amount: number): void => {
    begin.run();
    try {
      if (balance(from) < amount) throw new Error('insufficient funds');
      add.run(-amount, from);
      add.run(amount, to);
      commit.run();
    } catch (error) {
      rollback.run();
      throw error;
    }
  };
  return { transfer, balance, close: () => db.close() };
}

/** Starts a process that owns the directory until its standard input ends. Returns a function that stops it. */
async function startOwner(packagePath: string, options: ServerOptions): Promise<() => Promise<unknown>> {
  const program = `require(${JSON.stringify(packagePath)}).createServer(${JSON.stringify(options)}).then((server) => {
    process.stdin.on('end', () => server.close()).resume();
    console.log('ready');
  });`;
  const owner = spawn(process.execPath, ['-e', program], { stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(owner, 'exit');
  const isReady = await Promise.race([once(owner.stdout, 'data').then(() => true), exited.then(() => false)]);
  if (!isReady) throw new Error('the owner process exited during its start');
  return () => {
    owner.stdin.end();
    return exited;
  };
}

/** Opens Skein from a private copy of the package, so that V8 compiles the calls for one configuration only. */
export async function openSkein(bank: BankOptions, role: Role, packagePath: string): Promise<Bank> {
  const { directory, durability, accounts } = bank;
  cpSync(dirname(packagePath), join(directory, 'package'), { recursive: true });
  const copy = createRequire(import.meta.url)(join(directory, 'package', basename(packagePath)));
  const journal = durability === 'memory' ? {} : { dir: join(directory, 'data'), appendfsync: durability };
  const options: ServerOptions = { port: false, ownThread: role === 'ownThread', ...journal };
  const stopOwner = role === 'joined process' ? await startOwner(packagePath, options) : undefined;
  const server = await (copy.createServer as typeof createServer)(options);
  const { db } = server;
  db.mset(Array.from({ length: accounts }, (_, account) => [`account:${account}`, INITIAL_BALANCE] as const));
  return {
    transfer: (from, to, amount) =>
      db.transaction((tx) => {
        const source = `account:${from}`;
        if (Number(tx.get(source)) < amount) throw new Error('insufficient funds');
        tx.decrby(source, amount);
        tx.incrby(`account:${to}`, amount);
      }),
    balance: (account) => Number(db.get(`account:${account}`)),
    async close() {
      await server.close();
      await stopOwner?.();
    },
  };
}
