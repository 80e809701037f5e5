/**
 * Checks that unauthenticated clients cannot exhaust the memory budget for the queued requests of authenticated
 * clients.
 */
import { Socket } from 'node:net';
import { expect, test } from 'vitest';
import { HeapBudget } from '../../../../native-free-shm/heap-budget.ts';
import type { DashboardStats, HttpWorker } from '../../../../src/features/http/command-connection.ts';
import { HttpClient } from '../../../../src/features/http/http-client.ts';
import type { HttpExchange } from '../../../../src/features/http/http-exchange.ts';

test('a user can still pipeline when unauthenticated clients have filled their budget', () => {
  const budgets = { anonymous: new HeapBudget(1 << 20), users: new HeapBudget(1 << 20) };
  const users = { isOpen: false };
  const connect = () =>
    new HttpClient(new Socket(), { server: { users } } as HttpWorker, {} as DashboardStats, budgets, () => {});
  const reserve = (client: HttpClient, bytes: number) => client.reserve({ reservedBytes: 0 } as HttpExchange, bytes);

  const user = connect();
  expect(reserve(user, 1000)).toBe(true);
  const strangers = Array.from({ length: 100 }, connect);
  expect(strangers.filter((stranger) => reserve(stranger, 60_000)).length).toBe(17);

  // Without a password, every client counts as logged in.
  users.isOpen = true;
  expect(reserve(user, 200_000)).toBe(true);
  for (const client of [user, ...strangers]) client.close();
  expect([budgets.anonymous.usedBytes, budgets.users.usedBytes]).toEqual([0, 0]);
});
