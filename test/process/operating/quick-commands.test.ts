/** Short-lived commands load only the modules that they need. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { startHttpServer } from '../../../src/api/http/index.js';
import { startRespServer } from '../../../src/api/resp/server.js';
import { LIMITS } from '../../../src/base/limits.js';
import { FakeNode, setAddresses } from '../../support/fakes/fake-node.js';

/** Names, at the end of the process, the modules of Node.js that take long to load. */
const REPORT = `data:text/javascript,${encodeURIComponent(
  "process.on('exit', () => console.error(['http', 'tls'].filter((name) => process.moduleLoadList.includes('NativeModule ' + name)).join()))",
)}`;

test('quoin get loads no HTTP client, unless the value is long', async () => {
  const node = new FakeNode();
  const resp = await startRespServer({ node, address: '127.0.0.1:0' });
  onTestFinished(() => resp.close());
  const http = await startHttpServer({ node, address: '127.0.0.1:0' });
  onTestFinished(() => http.close());
  setAddresses([node], [resp.address], [http.address]);
  const quoin = async (...words: string[]): Promise<{ readonly stdout: string; readonly stderr: string }> =>
    await promisify(execFile)(process.execPath, ['--import', REPORT, join(ROOT, 'bin', 'quoin'), ...words], {
      env: { ...process.env, QUOIN_URL: `redis://${resp.address}` },
    });
  const long = 'x'.repeat(LIMITS.maxPipelinedValueBytes + 1);
  expect(await quoin('put', 'short', 'value')).toEqual({ stdout: 'OK\n', stderr: 'http\n' });
  expect(await quoin('put', 'long', long)).toEqual({ stdout: 'OK\n', stderr: 'http\n' });
  expect(await quoin('get', 'short')).toEqual({ stdout: 'value\n', stderr: '\n' });
  expect(await quoin('get', 'long')).toEqual({ stdout: `${long}\n`, stderr: 'http\n' });
});
