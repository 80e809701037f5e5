import { expect, test } from 'vitest';
import { addressText, hostOf, isLoopback, isLoopbackAddress } from '../../../src/env/addresses.ts';

test.each(['127.0.0.1', '127.9.8.7', '::1', '::ffff:127.0.0.1'])('%s is a loopback address', (host) => {
  expect(hostOf(addressText(host, 6379))).toBe(host);
  expect(isLoopback(host)).toBe(true);
  expect(isLoopbackAddress(addressText(host, 6379))).toBe(true);
});

test.each(['', '?', '10.127.0.1', '::', '1::1', '::12', '::ffff:10.0.0.1', '127.0.0.1.example.com'])(
  '%j is not a loopback address',
  (host) => {
    expect(isLoopback(host)).toBe(false);
    expect(isLoopbackAddress(addressText(host, 6379))).toBe(false);
  },
);
