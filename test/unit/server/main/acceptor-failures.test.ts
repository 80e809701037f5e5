import { expect, test } from 'vitest';
import { withErrorReplies } from '../../../../src/server/main/acceptor-failures.ts';
import type { MessageHandlers } from '../../../../src/server/threads/message-handlers.ts';
import type { FromWorker } from '../../../../src/server/threads/thread-messages.ts';

const ASKER = { worker: 0, session: 1 };

function failingAcceptor(holdsLatch = false) {
  const replies: string[] = [];
  const warnings: string[] = [];
  const throws = (): never => {
    throw new Error('a\r\nbug');
  };
  const rejects = async (): Promise<void> => throws();
  const own = { 'shuffle-clients': throws, cluster: rejects, reload: rejects };
  const handlers = withErrorReplies(
    own as unknown as MessageHandlers<FromWorker>,
    { cluster: ({ orders }) => orders.length },
    {
      holdsLatch: () => holdsLatch,
      warn: (text) => warnings.push(text),
      answer: (_, reply) => replies.push(reply),
    },
  );
  return { handlers, replies, warnings };
}

test('each command of a request that fails gets one error line', async () => {
  const { handlers, replies, warnings } = failingAcceptor();
  await handlers['shuffle-clients']({ kind: 'shuffle-clients', ...ASKER });
  await handlers.cluster({ kind: 'cluster', orders: [{ name: 'saveconfig' }, { name: 'saveconfig' }], ...ASKER });
  expect(replies).toEqual(
    ['shuffle-clients', 'cluster', 'cluster'].map((name) => `-ERR internal error in ${name}: a  bug\r\n`),
  );
  expect(warnings).toHaveLength(2);
});

test('a failure under latches or during a reload is still fatal', async () => {
  const { handlers, replies } = failingAcceptor(true);
  await expect(handlers['shuffle-clients']({ kind: 'shuffle-clients', ...ASKER })).rejects.toThrow('bug');
  await expect(failingAcceptor().handlers.reload({ kind: 'reload', loadsAof: false, ...ASKER })).rejects.toThrow('bug');
  expect(replies).toEqual([]);
});
