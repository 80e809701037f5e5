/** Node.js saves its compile cache when a process exits cleanly, but vitest kills the processes of test files. */
import { flushCompileCache } from 'node:module';
import { afterAll } from 'vitest';

afterAll(() => flushCompileCache());
