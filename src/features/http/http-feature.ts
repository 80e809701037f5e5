/** The feature HTTP: metrics, REST commands and the dashboard. It is always on, because CONFIG SET can open its port at any time. */

import { performance } from 'node:perf_hooks';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Feature } from '../../server/main/feature.ts';
import type { PeriodicTask } from '../../server/threads/periodic-tasks.ts';
import { HTTP_SETTINGS } from './http-settings.ts';
import { HttpSockets } from './http-sockets.ts';

export const HTTP: Feature = {
  isOn: () => true,
  settings: HTTP_SETTINGS,
  settingsTitle: 'HTTP',
  async worker(worker) {
    const { server, settings, clients, counters } = worker;
    // HttpSockets loads the HTTP server only when there is a port.
    const sockets = new HttpSockets({
      server,
      finished: () => worker.countFinished(),
      open: (socket, sink) => clients.open(socket, sink),
    });
    worker.host.atExit(() => sockets.close());
    if (settings.number('http-port') !== 0) void sockets.load();
    // Earlier threads may have had this worker's number.
    const earlierBusyMs = counters[COUNTER.busyMs];
    const measureLoad: PeriodicTask = {
      name: 'measure the load of the thread, for the HTTP port',
      get everyMs() {
        return settings.number('http-port') === 0 ? Number.POSITIVE_INFINITY : 1000;
      },
      run: () => {
        counters[COUNTER.busyMs] =
          earlierBusyMs + performance.eventLoopUtilization().active - worker.transport.waitedMs;
      },
    };
    return { ports: { http: (socket) => sockets.adopt(socket) }, tasks: [measureLoad], stop: () => sockets.close() };
  },
};
