/**
 * The HTTP feature: metrics, REST commands and the dashboard. It is always enabled, because CONFIG SET can open its
 * port at any time.
 */

import type { AddressInfo } from 'node:net';
import { addressText, reachableHost } from '../../env/addresses.ts';
import type { Feature } from '../../server/main/feature.ts';
import { createHttpMemory, HISTORY_STEP_MS, type HttpMemory } from './http-memory.ts';
import { HTTP_SETTINGS } from './http-settings.ts';
import { HttpSockets } from './http-sockets.ts';
import { refuseHttp } from './refused-request.ts';

declare module '../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    http?: HttpMemory;
  }
}

function dashboardLine([first]: readonly AddressInfo[], isEncrypted: boolean): string {
  if (first === undefined) return 'Dashboard: off (the setting http-port turns it on)';
  const scheme = isEncrypted ? 'https' : 'http';
  return `Dashboard: ${scheme}://${addressText(reachableHost(first.address), first.port)}/dashboard/`;
}

export const HTTP: Feature = {
  isOn: () => true,
  settings: HTTP_SETTINGS,
  settingsTitle: 'HTTP',
  port: {
    name: 'http',
    number: 3,
    setting: 'http-port',
    bindSetting: 'http-bind',
    authSetting: (settings) => (settings.flag('http-tls') ? 'http-tls-auth-clients' : null),
    refuse: refuseHttp,
    startLine: dashboardLine,
  },
  main: async () => ({ createMemory: () => ({ http: createHttpMemory() }), createPart: () => ({}) }),
  async worker(worker) {
    const { server, settings, clients, handshakes, start } = worker;
    // HttpSockets loads the HTTP server only if http-port is set.
    const sockets = new HttpSockets({
      server,
      handshakes,
      memory: start.features.http!,
      finished: () => worker.countFinished(),
      open: (socket, sink) => clients.open(socket, sink),
    });
    worker.host.atExit(() => sockets.close());
    if (settings.number('http-port') !== 0) void sockets.load();
    const sampling = { name: "sample the dashboard's charts", everyMs: HISTORY_STEP_MS, run: () => sockets.sample() };
    return {
      ports: { http: (socket) => sockets.adopt(socket) },
      tasks: start.worker === 0 ? [sampling] : [],
      stop: () => sockets.close(),
    };
  },
};
