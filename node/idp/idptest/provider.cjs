// An OpenID provider for tests. It prints its issuer URL, and runs until its input ends.
const { createServer } = require('node:http');
const { generateKeyPairSync, randomUUID } = require('node:crypto');
const { text } = require('node:stream/consumers');
const { pathToFileURL } = require('node:url');

const settings = JSON.parse(process.argv[2]);
const groups = { alice: ['radiology'], bob: ['radiology', 'pacs-admins'], carol: [] };
const nameOf = (id) => id.replace('id-of-', '');

function newKey() {
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return { ...privateKey.export({ format: 'jwk' }), kid: randomUUID(), alg: 'ES256', use: 'sig' };
}

function configuration() {
  // A native client may redirect to any port of 127.0.0.1.
  const client = { application_type: 'native', id_token_signed_response_alg: 'ES256' };
  return {
    clients: [
      { ...client, client_id: settings.clientID, client_secret: settings.clientSecret, redirect_uris: settings.redirects },
      { ...client, client_id: 'viewer', token_endpoint_auth_method: 'none', redirect_uris: ['http://127.0.0.1/viewer'] },
    ],
    jwks: { keys: [newKey()] },
    cookies: { keys: ['cookie key of a test'] },
    pkce: { required: () => true },
    claims: { openid: ['sub'], profile: ['preferred_username'], groups: ['groups'] },
    findAccount: (_, id) => ({
      accountId: id,
      claims: () => ({ sub: id, preferred_username: nameOf(id), groups: groups[nameOf(id)] }),
    }),
    extraTokenClaims: (_, token) => ({ preferred_username: nameOf(token.accountId), groups: groups[nameOf(token.accountId)] }),
    features: {
      devInteractions: { enabled: false },
      introspection: { enabled: true, allowedPolicy: () => true },
      // The resource urn:FORMAT:AUDIENCE selects the format and the audience of an access token.
      resourceIndicators: {
        enabled: true,
        useGrantedResource: () => true,
        getResourceServerInfo: (_, resource) => {
          const [, accessTokenFormat, audience] = resource.split(':');
          return { scope: 'images', audience, accessTokenFormat, jwt: { sign: { alg: 'ES256' } } };
        },
      },
    },
  };
}

// interact shows the login page, checks the password, and consents to what the client asked for.
async function interact(provider, req, res) {
  const { params } = await provider.interactionDetails(req, res);
  const form = new URLSearchParams(await text(req));
  if (!Object.hasOwn(groups, form.get('login')) || form.get('password') !== settings.password) {
    res.writeHead(req.method === 'POST' ? 403 : 200, { 'Content-Type': 'text/html' });
    res.end('<form method="post"><input name="login"><input name="password" type="password"><button>Sign in</button></form>');
    return;
  }
  const accountId = 'id-of-' + form.get('login');
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  if (params.resource) grant.addResourceScope(params.resource, 'images');
  await provider.interactionFinished(req, res, { login: { accountId }, consent: { grantId: await grant.save() } });
}

(async () => {
  const { default: Provider } = await import(pathToFileURL(require.resolve('oidc-provider')));
  let provider, serve;
  const renew = () => {
    provider = new Provider(`http://127.0.0.1:${server.address().port}`, configuration());
    serve = provider.callback();
  };
  const server = createServer((req, res) => {
    if (req.url === '/rotate') {
      renew();
      res.end();
    } else if (req.url.startsWith('/interaction/')) {
      interact(provider, req, res).catch((err) => res.writeHead(500).end(String(err)));
    } else {
      serve(req, res);
    }
  });
  server.listen(0, '127.0.0.1', () => {
    renew();
    console.log('issuer ' + provider.issuer);
  });
  process.stdin.on('end', () => process.exit()).resume();
})();
