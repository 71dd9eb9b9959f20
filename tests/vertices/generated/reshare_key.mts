// Generates a key at a, b and c, replaces c with d, and signs, all with types from openapi-typescript.
import createClient from "openapi-fetch";
import type { components, paths } from "./generated.js";

declare const process: { env: { VERTICES: string } };
type Schemas = components["schemas"];

async function ok<T>(request: Promise<{ data?: T; error?: unknown; response: Response }>) {
  const { data, error, response } = await request;
  if (response.status !== 200) throw new Error(`${response.url}: ${JSON.stringify(error ?? data)}`);
  return data as Exclude<T, Schemas["AcceptedAnswer"] | undefined>;
}

async function newParty([baseUrl, token]: string[]) {
  const connect = (Authorization?: string) => createClient<paths>({ baseUrl, headers: { Authorization } });
  const admin = connect(token);
  const user = connect((await ok(admin.GET("/admin/create-user"))).api_key);
  return { admin, user, ...(await ok(user.GET("/ecdsa/create"))) };
}

const [a, b, c, d] = await Promise.all((JSON.parse(process.env.VERTICES) as string[][]).map(newParty));
type Party = typeof a;
const pause = () => new Promise((resolve) => setTimeout(resolve, 200));
const keyOf = ({ user, key_id }: Party) => ok(user.GET("/keys/{key_id}", { params: { path: { key_id } } }));
const ids = (...parties: Party[]) => parties.map((party) => party.keygen_id);

function inRoom<T>(parties: Party[], call: (party: Party, room: { key_id: string; room_uuid: string }) => Promise<T>) {
  const room = { room_uuid: crypto.randomUUID(), room_size: parties.length };
  return Promise.all(parties.map((party) => call(party, { key_id: party.key_id, ...room })));
}

await inRoom([a, b, c], (party, room) => {
  const body: Schemas["KeygenRequest"] = { ...room, keygen_ids: ids(a, b, c), num_parties: 3, threshold: 2 };
  return ok(party.user.POST("/ecdsa/keygen", { body }));
});
const { public_key } = await keyOf(a);

for (const { admin, key_id } of [a, b, c]) {
  const body: Schemas["ReshareApprovalRequest"] = { keygen_ids: ids(a, b, d), new_threshold: 2 };
  await ok(admin.POST("/keys/{key_id}/approve-reshare", { params: { path: { key_id } }, body }));
}
await inRoom([a, b, c, d], async (party, room) => {
  const role = party === d ? "new" : party === c ? "departing" : "existing";
  const body: Schemas["ReshareRequest"] = { ...room, keygen_ids: ids(a, b, d), new_threshold: 2, old_threshold: 2 };
  party.key_id = (await ok(party.user.POST(`/ecdsa/reshare/${role}-party`, { body }))).key_id;
});

for (const { user, admin } of [a, b]) {
  let waiting;
  while (!(waiting = (await ok(user.GET("/decisions"))).waiting_deletions[0])) await pause();
  const { rid: name, statement_hash } = waiting;
  await ok(admin.POST("/reshares/{name}/confirm-deletion", { params: { path: { name } }, body: { statement_hash } }));
}
for (const party of [a, c, d]) {
  while ((await keyOf(party)).state !== (party === c ? "erased" : "active")) await pause();
}

const [{ der: signature }] = await inRoom([a, d], (party, room) =>
  ok(party.user.POST("/ecdsa/sign", { body: { ...room, msg: "68656c6c6f", hash_algo: "sha256" } })),
);
const reply = await ok(
  a.user.POST("/wallets/ethereum/{chain_id}", {
    params: { path: { chain_id: "1" } },
    body: { jsonrpc: "2.0", id: 1, method: "eth_chainId" },
  }),
);
console.log(JSON.stringify({ public_key, signature, chain: "result" in reply && reply.result }));

// These only have to compile.
({ primaryType: "Permit" }) satisfies Schemas["EcdsaSignRequest"]["document"];
({ parties: ["a", "b"], threshold: 2 }) satisfies Schemas["KeygenRequest"];
