/// <reference lib="dom" />
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  ANY_DB,
  addressOf,
  type Route,
  routeOf,
  VIEWS,
} from '../../../../../src/features/http/dashboard/page/view-route.ts';

test('a URL round-trips its view, database and key, even a binary key', async () => {
  const route: fc.Arbitrary<Route> = fc.record({
    view: fc.constantFrom(...VIEWS),
    db: fc.nat(15),
    key: fc.option(fc.uint8Array().map((bytes) => String.fromCharCode(...bytes))),
  });
  await fc.assert(
    fc.property(route, (one) => {
      expect(routeOf(addressOf(one))).toEqual(one);
    }),
  );
});

test('only a key can be in an unknown database', () => {
  const route: Route = { view: 'keys', db: ANY_DB, key: 'k' };
  expect(routeOf(addressOf(route))).toEqual(route);
  expect(routeOf('#/keys?db=any').db).toBe(0);
});

test('unknown URLs lead to the overview', () => {
  for (const address of ['', '#', '#/nothing', '#/nothing?db=x&bytes=%%']) {
    expect(routeOf(address)).toEqual({ view: 'overview', db: 0, key: null });
  }
});
