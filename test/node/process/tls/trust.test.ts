import { appendFile, copyFile } from 'node:fs/promises';
import type { ExecutionContext } from 'ava';
import { Certificate } from '../../../../lib/node/process/tls/certificate.js';
import { testWithOpenssl } from '../../../needs.js';
import { startNode, until } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';
import { Authority } from './certificates.js';

async function open(t: ExecutionContext, mutualTls: boolean) {
  const authority = await Authority.make(t);
  const options = { ...(await authority.issue('node')), tlsCa: authority.file, mutualTls };
  const warnings: string[] = [];
  const certificate = new Certificate(options, (text) => warnings.push(text));
  await certificate.open();
  certificate.close();
  return { authority, certificate, options, warnings };
}

testWithOpenssl('a renewal needs serverAuth, and with --mutual-tls also clientAuth', async (t) => {
  for (const mutualTls of [true, false]) {
    const { authority, certificate } = await open(t, mutualTls);
    await authority.issue('node', 'clientAuth');
    await t.throwsAsync(certificate.reload(), { message: /serverAuth/ });
    await authority.issue('node', 'serverAuth');
    if (mutualTls) await t.throwsAsync(certificate.reload(), { message: /clientAuth/ });
    else t.true(await certificate.reload());
  }
});

testWithOpenssl('a renewal waits until its authority is trusted, but trust is withdrawn at once', async (t) => {
  const { certificate, options, warnings } = await open(t, true);
  const next = await Authority.make(t);
  const renewed = await next.issue('node');
  await copyFile(renewed.tlsCert, options.tlsCert);
  await copyFile(renewed.tlsKey, options.tlsKey);
  await t.throwsAsync(certificate.reload(), { message: /no valid chain/ });
  await appendFile(options.tlsCa, await next.readCertificate());
  t.true(await certificate.reload());
  t.is(warnings.length, 0);
  await copyFile((await Authority.make(t)).file, options.tlsCa);
  t.true(await certificate.reload());
  t.regex(warnings[0]!, /no valid chain/);
});

testWithOpenssl('a node that cannot join because of a certificate logs what is wrong with it', async (t) => {
  const { authority, options } = await open(t, true);
  const seeds = [(await startNode(t, options)).url];
  const refused = startWithoutWaiting(t, { ...options, ...(await authority.issue('server', 'serverAuth')), seeds });
  await until(() => refused.warnings.some((text) => /403.*clientAuth/.test(text)), 'the missing usage');
  const refusing = startWithoutWaiting(t, { ...options, tlsCa: (await Authority.make(t)).file, seeds });
  await until(() => refusing.warnings.some((text) => /does not accept its TLS certificate/.test(text)), 'the refusal');
  t.notRegex(refusing.warnings.join(), /use-system-ca/);
});
