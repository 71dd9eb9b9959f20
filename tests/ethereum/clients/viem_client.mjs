// `node viem_client.mjs ACTION AMOUNT`: a viem program. It prints its result, or a refusal's data, as JSON.
import { ExactEvmScheme } from "@x402/evm/exact/client";
import { ExactEvmScheme as Facilitator } from "@x402/evm/exact/facilitator";
import { toFacilitatorEvmSigner } from "@x402/evm";
import { createWalletClient, erc20Abi, http, publicActions } from "viem";
import { foundry } from "viem/chains";

const { ADDRESS, BANK, NODE_URL, RECIPIENT, TOKEN, WALLET_URL } = process.env;
const client = (account, url) =>
  createWalletClient({ account, chain: foundry, transport: http(url), pollingInterval: 100 }).extend(publicActions);
const wallet = client(ADDRESS, WALLET_URL);

const actions = {
  async pay(amount) {
    const args = [RECIPIENT, BigInt(amount)];
    const hash = await wallet.writeContract({ address: TOKEN, abi: erc20Abi, functionName: "transfer", args });
    return (await wallet.waitForTransactionReceipt({ hash })).status;
  },

  // x402's client signs an authorization, and its facilitator verifies it and pays the gas.
  async x402(amount) {
    const accepted = {
      scheme: "exact",
      network: `eip155:${foundry.id}`,
      asset: TOKEN,
      amount,
      payTo: RECIPIENT,
      maxTimeoutSeconds: 3600,
      extra: { name: "Test Dollar", version: "1" },
    };
    const payer = new ExactEvmScheme({ address: ADDRESS, signTypedData: wallet.signTypedData });
    const payment = { ...(await payer.createPaymentPayload(2, accepted)), accepted };
    const facilitator = new Facilitator(toFacilitatorEvmSigner({ ...client(BANK, NODE_URL), address: BANK }));
    return await facilitator.settle(payment, accepted);
  },
};

const [action, amount] = process.argv.slice(2);
const result = await actions[action](amount).catch((error) => error.walk?.().data ?? Promise.reject(error));
console.log(JSON.stringify(result));
