// `node ethers_client.mjs ACTION AMOUNT`: an ethers program. It prints its result, or a refusal's data, as JSON.
import { concat, Contract, JsonRpcProvider, ZeroAddress } from "ethers";

const { ADDRESS, BANK, NODE_URL, RECIPIENT, SAFE, TOKEN, WALLET_URL } = process.env;
const provider = new JsonRpcProvider(WALLET_URL, undefined, { pollingInterval: 100 });
const signer = await provider.getSigner(ADDRESS);
const token = new Contract(TOKEN, ["function transfer(address, uint256)"], signer);

const actions = {
  // Three payments of three times the amount in all, which ethers sends as one array.
  // Returns the number of payments in each request.
  async batch(amount) {
    const requests = [];
    await provider.on("debug", ({ action, payload }) => {
      if (action === "sendRpcPayload") requests.push([payload].flat());
    });
    const payments = await Promise.all([-1n, 0n, 1n].map((more) => token.transfer(RECIPIENT, BigInt(amount) + more)));
    await Promise.all(payments.map((payment) => payment.wait()));
    return requests.map((calls) => calls.filter((call) => call.method === "eth_sendTransaction").length).filter(Boolean);
  },

  // The account and the bank own a Safe. Both sign its transaction, and the bank executes it.
  async safe(amount) {
    const call = "address to, uint256 value, bytes data, uint8 operation";
    const refund = "uint256 safeTxGas, uint256 baseGas, uint256 gasPrice, address gasToken, address refundReceiver";
    const bank = await new JsonRpcProvider(NODE_URL, undefined, { pollingInterval: 100 }).getSigner(BANK);
    const abi = ["function nonce() view returns (uint256)", `function execTransaction(${call}, ${refund}, bytes)`];
    const safe = new Contract(SAFE, abi, bank);

    const data = token.interface.encodeFunctionData("transfer", [RECIPIENT, amount]);
    const values = [TOKEN, 0, data, 0, 0, 0, 0, ZeroAddress, ZeroAddress, await safe.nonce()];
    const declared = `${call}, ${refund}, uint256 nonce`.split(", ").map((field) => field.split(" "));
    const types = { SafeTx: declared.map(([type, name]) => ({ type, name })) };
    const message = Object.fromEntries(declared.map(([, name], index) => [name, values[index]]));
    const domain = { chainId: (await provider.getNetwork()).chainId, verifyingContract: SAFE };

    const owners = BigInt(ADDRESS) < BigInt(BANK) ? [signer, bank] : [bank, signer];
    const signatures = await Promise.all(owners.map((owner) => owner.signTypedData(domain, types, message)));
    const executed = await safe.execTransaction(...values.slice(0, -1), concat(signatures));
    return (await executed.wait()).status;
  },
};

const [action, amount] = process.argv.slice(2);
const result = await actions[action](amount).catch((error) => error.error?.data ?? Promise.reject(error));
console.log(JSON.stringify(result));
