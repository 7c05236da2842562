// SPDX-License-Identifier: Apache-2.0
// Synchronous netlink requests, built and parsed with libmnl.
#pragma once
#include <libmnl/libmnl.h>

#include <functional>
#include <initializer_list>
#include <memory>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace drover::net {

class NetlinkRequest {
 public:
    template <class Header>
    NetlinkRequest(uint16_t type, uint16_t flags, const Header& header)
        : message_(mnl_nlmsg_put_header(buffer_)) {
        message_->nlmsg_type = type;
        message_->nlmsg_flags = flags | NLM_F_REQUEST | NLM_F_ACK;
        put_header(header);
    }
    NetlinkRequest(const NetlinkRequest&) = delete;

    template <class Header>
    void put_header(const Header& header) {
        std::memcpy(mnl_nlmsg_put_extra_header(message_, sizeof header), &header, sizeof header);
    }
    void put(uint16_t type, std::string_view bytes);
    void put_string(uint16_t type, const std::string& text) { put(type, {text.c_str(), text.size() + 1}); }
    template <class Number>
    void put_number(uint16_t type, Number value) {
        put(type, {reinterpret_cast<const char*>(&value), sizeof value});
    }
    // Nests the attributes that `fill` adds.
    void nest(uint16_t type, const std::function<void()>& fill);
    nlmsghdr* message() { return message_; }

 private:
    alignas(nlmsghdr) char buffer_[1024] = {};
    nlmsghdr* message_;
};

// A socket in the network namespace of the thread that opened it.
class Netlink {
 public:
    using OnReply = std::function<void(std::string_view payload)>;

    static Result<Netlink> open(int protocol);
    // Waits for the acknowledgement or the end of the dump. The errno value `tolerated` counts as success.
    Status call(NetlinkRequest& request, std::string_view what, int tolerated = 0,
                OnReply on_reply = nullptr);

 private:
    explicit Netlink(mnl_socket* socket) : socket_(socket, mnl_socket_close) {}
    std::unique_ptr<mnl_socket, int (*)(mnl_socket*)> socket_;
    uint32_t sequence_ = 0;
};

// Follows a path of nested attribute types. Returns the payload, which is empty if the attribute is missing.
std::string_view find_attribute(std::string_view attributes, std::initializer_list<uint16_t> path);

}  // namespace drover::net
