// SPDX-License-Identifier: Apache-2.0
pragma solidity ^0.8.26;

import {ERC20} from "@openzeppelin/contracts/token/ERC20/ERC20.sol";
import {ERC20Permit} from "@openzeppelin/contracts/token/ERC20/extensions/ERC20Permit.sol";
import {ERC3009} from "@openzeppelin/contracts/token/ERC20/extensions/draft-ERC3009.sol";

/// A token like USDC, with Permit and EIP-3009. The account that deploys it gets the whole supply, a billion.
contract Token is ERC20Permit, ERC3009 {
    constructor() ERC20("Test Dollar", "TUSD") ERC20Permit("Test Dollar") {
        _mint(msg.sender, 1e9 * 1e6);
    }

    function decimals() public pure override returns (uint8) {
        return 6;
    }
}
