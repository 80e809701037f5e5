/** A thread that ends the simulator's process if its main thread is in an endless loop, and prints where that is. */
import { writeSync } from 'node:fs';
import { Session } from 'node:inspector';
import { workerData } from 'node:worker_threads';

/** A task that has taken this much CPU time does not end. */
const HANG_MICROS = 15e6;
const MAX_FRAMES = 12;

/** The main thread increments the word with each task. */
const progress = workerData as Int32Array;
let last = { progress: 0, micros: 0 };

const timer = setInterval(() => {
  const micros = process.cpuUsage().user;
  if (progress[0] !== last.progress) last = { progress: progress[0], micros };
  if (micros < last.micros + HANG_MICROS) return;
  last.micros = Infinity;
  const session = new Session();
  const urls = new Map<string, string>();
  session.connectToMainThread();
  session.on('Debugger.scriptParsed', ({ params }) => urls.set(params.scriptId, params.url));
  session.on('Debugger.paused', ({ params }) => {
    for (const { functionName, location } of params.callFrames.slice(0, MAX_FRAMES))
      writeSync(2, `    at ${functionName} (${urls.get(location.scriptId)}:${location.lineNumber + 1})\n`);
    clearInterval(timer);
    process.kill(process.pid, 'SIGKILL');
  });
  session.post('Debugger.enable');
  session.post('Debugger.pause');
}, 1000);
