/** Measures the load of a worker and of each of its connections, for the acceptor's decisions and for statistics. */
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { isLoopbackAddress } from '../../env/addresses.ts';
import type { Machine } from '../../env/machine.ts';
import type { LoadReport } from '../threads/routing-messages.ts';
import type { Connection } from './connection.ts';
import type { Transport } from './transport.ts';

/** The interval at which workers report their load and the acceptor makes routing decisions. */
export const ROUND_MS = 100;
/** The estimated time of a quantum's system calls, which its measured time does not include. */
const SOCKET_MS = 0.005;
/** A load report lists at most this many connections. */
const MAX_REPORTED = 256;
/**
 * A worker counts as contended if more than this fraction of its commands found a busy latch or went through a ring.
 */
const CONTENDED_SHARE = 0.0002;

/** Adds up the time that each connection of a worker spends in quanta, and turns it into load reports. */
export class LoadMeter {
  /** While this is false, connections are not measured. */
  isOn = false;
  /** True if the last call of `report` returned a report. */
  hadLoad = false;
  private readonly counters: Float64Array;
  private readonly transport: Pick<Transport, 'waitedMs' | 'waits'>;
  private readonly machine: Machine;
  /** The connections that have run a quantum since the last report. */
  private active: Connection[] = [];
  private last = { activeMs: 0, idleMs: 0, cpuMs: 0, commands: 0, contended: 0 };
  /** The total duration of the quanta since the last `countLoop`, and the event loop's totals at that call. */
  private quantumMs = 0;
  /** The time of background work since the last report. */
  private backgroundMs = 0;
  private counted = { cycles: 0, activeMs: 0 };

  constructor(counters: Float64Array, transport: Pick<Transport, 'waitedMs' | 'waits'>, machine: Machine) {
    this.machine = machine;
    this.transport = transport;
    this.counters = counters;
  }

  recordQuantum(connection: Connection, ms: number): void {
    this.quantumMs += ms;
    if (!this.isOn) return;
    const { traffic } = connection.session;
    if (traffic.busyMs === 0) this.active.push(connection);
    traffic.busyMs += ms + SOCKET_MS;
  }

  /**
   * Records time spent on maintenance. Load reports leave that time out, because maintenance takes a share of the time
   * whatever the clients need. The utilization is that of the remaining time.
   */
  recordBackground(ms: number): void {
    this.backgroundMs += ms;
  }

  /**
   * Adds the event loop's cycles and active time since the last call to the counters. A wait inside the transport
   * counts as the end of a cycle, like a wait in the event loop.
   */
  countLoop(): void {
    const { counters, counted, transport } = this;
    const loop = this.machine.eventLoop();
    const cycles = loop.cycles + transport.waits;
    const activeMs = loop.activeMs - transport.waitedMs;
    counters[COUNTER.loopCycles] += cycles - counted.cycles;
    counters[COUNTER.loopMs] += activeMs - counted.activeMs;
    counters[COUNTER.busyMs] += activeMs - counted.activeMs;
    counters[COUNTER.quantumMs] += this.quantumMs;
    this.counted = { cycles, activeMs };
    this.quantumMs = 0;
  }

  /** Returns the load since the last report, or null if no connection has run a command. */
  report(): LoadReport | null {
    const { active, last } = this;
    this.hadLoad = active.length > 0;
    if (!this.hadLoad) return null;
    this.active = [];
    const now = (this.last = this.totals());
    const activeMs = now.activeMs - last.activeMs;
    const elapsedMs = activeMs + now.idleMs - last.idleMs;
    const backgroundMs = Math.min(this.backgroundMs, activeMs);
    this.backgroundMs = 0;
    const busy = (activeMs - backgroundMs) / Math.max(elapsedMs - backgroundMs, Number.EPSILON);
    const quantaMs = active.reduce((sum, { session }) => sum + session.traffic.busyMs, 0);
    const movable = [];
    let local = 0;
    for (const connection of active) {
      const { id, traffic, nodePort, addr } = connection.session;
      const home = traffic.estimateHome();
      if (movable.length < MAX_REPORTED && nodePort < 0 && connection.canMove)
        movable.push({ id, home, load: (busy * traffic.busyMs) / quantaMs });
      if (isLoopbackAddress(addr)) local++;
      traffic.busyMs = 0;
    }
    const isContended = now.contended - last.contended > (now.commands - last.commands) * CONTENDED_SHARE;
    const cpu = (now.cpuMs - last.cpuMs) / elapsedMs;
    const maintenance = backgroundMs / Math.max(elapsedMs, Number.EPSILON);
    return { busy, cpu, maintenance, isContended, active: active.length, local, movable };
  }

  private totals(): typeof this.last {
    const { counters } = this;
    const { waitedMs } = this.transport;
    const { activeMs, idleMs } = this.machine.eventLoop();
    return {
      activeMs: activeMs - waitedMs,
      idleMs: idleMs + waitedMs,
      cpuMs: this.machine.threadCpuMs(),
      commands: counters[COUNTER.commandsProcessed],
      contended: counters[COUNTER.latchCollisions] + counters[COUNTER.forwardedCommands],
    };
  }
}
