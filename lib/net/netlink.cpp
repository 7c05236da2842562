// SPDX-License-Identifier: Apache-2.0
#include "net/netlink.h"

#include <unistd.h>

namespace drover::net {

void NetlinkRequest::put(uint16_t type, std::string_view bytes) {
    DROVER_ASSERT(mnl_attr_put_check(message_, sizeof buffer_, type, bytes.size(), bytes.data()));
}

void NetlinkRequest::nest(uint16_t type, const std::function<void()>& fill) {
    nlattr* start = mnl_attr_nest_start_check(message_, sizeof buffer_, type);
    DROVER_ASSERT(start != nullptr);
    fill();
    mnl_attr_nest_end(message_, start);
}

Result<Netlink> Netlink::open(int protocol) {
    Netlink out(mnl_socket_open2(protocol, SOCK_CLOEXEC));
    if (!out.socket_ || mnl_socket_bind(out.socket_.get(), 0, MNL_SOCKET_AUTOPID) != 0)
        return Error::from_errno("open a netlink socket");
    return out;
}

Status Netlink::call(NetlinkRequest& request, std::string_view what, int tolerated, OnReply on_reply) {
    nlmsghdr* message = request.message();
    message->nlmsg_seq = ++sequence_;
    if (TEMP_FAILURE_RETRY(mnl_socket_sendto(socket_.get(), message, message->nlmsg_len)) < 0)
        return Error::from_errno(what);
    const mnl_cb_t deliver = [](const nlmsghdr* reply, void* callback) -> int {
        (*static_cast<OnReply*>(callback))(
            {static_cast<const char*>(mnl_nlmsg_get_payload(reply)), mnl_nlmsg_get_payload_len(reply)});
        return MNL_CB_OK;
    };
    alignas(nlmsghdr) char buffer[32768];  // the largest part of a dump
    int state = MNL_CB_OK;
    while (state == MNL_CB_OK) {
        const auto size = TEMP_FAILURE_RETRY(mnl_socket_recvfrom(socket_.get(), buffer, sizeof buffer));
        if (size < 0) return Error::from_errno(what);
        state = mnl_cb_run(buffer, static_cast<size_t>(size), sequence_, mnl_socket_get_portid(socket_.get()),
                           on_reply ? deliver : nullptr, &on_reply);
    }
    if (state == MNL_CB_ERROR && errno != tolerated) return Error::from_errno(what);
    return {};
}

std::string_view find_attribute(std::string_view attributes, std::initializer_list<uint16_t> path) {
    struct Search {
        uint16_t type;
        std::string_view found;
    };
    const mnl_attr_cb_t visit = [](const nlattr* attribute, void* data) -> int {
        auto& search = *static_cast<Search*>(data);
        if (mnl_attr_get_type(attribute) != search.type) return MNL_CB_OK;
        search.found = {static_cast<const char*>(mnl_attr_get_payload(attribute)),
                        mnl_attr_get_payload_len(attribute)};
        return MNL_CB_STOP;
    };
    for (const uint16_t type : path) {
        Search search{type, {}};
        mnl_attr_parse_payload(attributes.data(), attributes.size(), visit, &search);
        attributes = search.found;
    }
    return attributes;
}

}  // namespace drover::net
