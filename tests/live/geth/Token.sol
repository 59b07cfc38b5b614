// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

// A token that anybody can mint, and whose transfers anybody can make misbehave.
contract Token {
    enum Mode { Pays, Reverts, ReturnsFalse, PaysSilently, TakesFee }

    event Transfer(address indexed from, address indexed to, uint256 value);

    uint8 public constant decimals = 6;
    mapping(address => uint256) public balanceOf;
    Mode public mode;

    function mint(address to, uint256 value) external {
        balanceOf[to] += value;
    }

    function setMode(Mode next) external {
        mode = next;
    }

    function transfer(address to, uint256 value) external returns (bool) {
        require(mode != Mode.Reverts, "transfers are paused");
        if (mode == Mode.ReturnsFalse) return false;
        balanceOf[msg.sender] -= value;
        if (mode == Mode.TakesFee) {
            emit Transfer(msg.sender, address(0), value / 50);
            value -= value / 50;
        }
        balanceOf[to] += value;
        if (mode != Mode.PaysSilently) emit Transfer(msg.sender, to, value);
        return true;
    }
}
