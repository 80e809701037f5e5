/** Runs a program on a pseudo-terminal. Python owns the terminal, because Node.js cannot create one. */
import { type ChildProcess, spawn } from 'node:child_process';
import { waitUntil } from './wait-until.ts';

const TERMINAL = `
import fcntl, os, pty, select, struct, sys, termios
pid, fd = pty.fork()
if pid == 0:
  fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack('HHHH', 24, 100, 0, 0))
  os.execvp(sys.argv[1], sys.argv[1:])
while True:
  for ready in select.select([0, fd], [], [])[0]:
    try: data = os.read(ready, 65536)
    except OSError: data = b''
    if not data: sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) if ready == fd else 1)
    os.write(fd if ready == 0 else 1, data)`;

export class TerminalProgram {
  private readonly child: ChildProcess;
  private output = '';
  readonly exit: Promise<number | null>;

  constructor(program: string, args: readonly string[], env: Readonly<Record<string, string>>) {
    this.child = spawn('python3', ['-c', TERMINAL, program, ...args], {
      env: { ...process.env, TERM: 'xterm', ...env },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.child.stdout?.on('data', (chunk) => {
      this.output += chunk;
    });
    this.exit = new Promise((resolve) => this.child.on('close', resolve));
  }

  /** Types text, and waits for `expected` to follow. Returns the program's output. */
  type(text: string, expected: string): Promise<string> {
    this.output = '';
    this.child.stdin?.write(text);
    return this.shows(expected);
  }

  /**
   * Waits until the program's output since the last input contains `expected`, ignoring colour and cursor escape
   * sequences. Returns that output.
   */
  async shows(expected: string): Promise<string> {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what a terminal gets
    const plain = () => this.output.replace(/\x1b\[\d*[A-Za-z]|\r/g, '');
    await waitUntil(`${JSON.stringify(expected)} on the terminal`, () => plain().includes(expected));
    return plain();
  }

  kill(): void {
    this.child.kill('SIGKILL');
  }
}
