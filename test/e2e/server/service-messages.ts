/** A NOTIFY_SOCKET for tests. Python owns it, because Node.js has no Unix datagram sockets. */
import { type ChildProcess, spawn } from 'node:child_process';
import { waitUntil } from '../../support/wait-until.ts';

const RECEIVER = `
import socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind('\\0' + sys.argv[1][1:] if sys.argv[1][0] == '@' else sys.argv[1])
print('bound', flush=True)
while True:
  text, data, _, _ = s.recvmsg(4096, 1024)
  print(struct.unpack('iii', data[0][2])[0], text.decode().strip(), flush=True)`;

export class NotifySocket {
  readonly name: string;
  private readonly receiver: ChildProcess;
  private output = '';

  private constructor(name: string) {
    this.name = name;
    this.receiver = spawn('python3', ['-c', RECEIVER, name], { stdio: ['ignore', 'pipe', 'inherit'] });
    this.receiver.stdout?.on('data', (chunk) => {
      this.output += chunk;
    });
  }

  /** `name` is a path, or `@` followed by an abstract name. */
  static async open(name: string): Promise<NotifySocket> {
    const socket = new NotifySocket(name);
    await waitUntil('the notify socket', () => socket.output.startsWith('bound\n'));
    return socket;
  }

  /** Messages so far, each with the id of the process that sent it: `123 READY=1`. */
  messages(): string[] {
    return this.output.split('\n').slice(1, -1);
  }

  close(): void {
    this.receiver.kill();
  }
}
