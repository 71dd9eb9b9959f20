// Pays once with viem, and prints the hash or the kind of the error. Arguments: wei, and the time-out in milliseconds.
import { createWalletClient, http } from "viem";

const [value, timeout] = process.argv.slice(2);
const { WALLET_URL, ADDRESS, RECIPIENT } = process.env;
const wallet = createWalletClient({ account: ADDRESS, transport: http(WALLET_URL, { timeout: Number(timeout) }) });

try {
  const hash = await wallet.sendTransaction({ chain: null, to: RECIPIENT, value: BigInt(value) });
  console.log(JSON.stringify({ hash }));
} catch (error) {
  console.log(JSON.stringify({ error: error.cause?.name ?? String(error) }));
}
