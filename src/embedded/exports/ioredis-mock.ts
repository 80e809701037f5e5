/** The entry point `skein-server/ioredis-mock`: the exports of ioredis, with clients that use embedded servers. */
import commandModule from 'ioredis/built/Command.js';
import pipelineModule from 'ioredis/built/Pipeline.js';
import scanStreamModule from 'ioredis/built/ScanStream.js';
// ioredis takes its ReplyError from this package, and exports it only from its mocked main file.
// @ts-expect-error: the package has no types.
import errors from 'redis-errors';
import { ClusterMock, defaultOf, RedisMock } from '../adapters/redis-mock.ts';

export const Command = defaultOf(commandModule);
export const Pipeline = defaultOf(pipelineModule);
export const ScanStream = defaultOf(scanStreamModule);
export const { ReplyError } = errors;
export { ClusterMock as Cluster, RedisMock as Redis, RedisMock as default };

// `require('ioredis')` returns the class, with the named exports as its properties. Override them, because the
// inherited properties would create real network clients.
const named = { default: RedisMock, Redis: RedisMock, Cluster: ClusterMock, Command, Pipeline, ScanStream, ReplyError };
Object.defineProperties(RedisMock, Object.getOwnPropertyDescriptors(named));
